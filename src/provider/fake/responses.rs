use crate::Machine;

/// The result of a successful launch request.
#[derive(Clone, Debug, PartialEq)]
pub struct Ordered {
    /// The machine in its current state.
    pub machine: Machine,
    /// Whether this request created the machine. If not, an earlier request with the same key did.
    pub created: bool,
}

/// The result of a termination request.
#[derive(Clone, Debug, PartialEq)]
pub enum Terminated {
    /// This request terminated the machine.
    Now(Machine),
    /// The machine was already terminating or terminated.
    Before(Machine),
    /// No visible machine has this ID.
    Unknown,
}

/// The filter and pagination parameters of a machine listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only machines that have all of these labels are listed.
    pub labels: Vec<(String, String)>,
    /// Only machines whose ID sorts after this one are listed.
    pub after: Option<String>,
    /// Maximum number of machines per page.
    pub limit: usize,
}

/// One page of a machine listing, sorted by ID.
#[derive(Clone, Debug, PartialEq)]
pub struct Page {
    /// The machines on this page.
    pub machines: Vec<Machine>,
    /// The `after` value for the next page, or `None` on the last page.
    pub next: Option<String>,
}
