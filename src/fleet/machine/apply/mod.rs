pub(crate) mod acts;
pub(crate) mod confirmation;
pub(crate) mod listings;
