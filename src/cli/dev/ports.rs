use std::{io, net::TcpListener};

use crate::failure::Failure;

/// Checks that all ports are free. The error names the first one that is unavailable.
pub(super) fn check_free(ports: &[(u16, String)]) -> Result<(), Failure> {
    for (port, purpose) in ports {
        match TcpListener::bind(("127.0.0.1", *port)) {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                let message = format!("port {port}, which {purpose} needs, is in use");
                return Err(Failure::refused(message).help(format!(
                    "stop the process that listens on the port (see `ss -ltnp 'sport = \
                     :{port}'`), or choose other ports with --port"
                )));
            }
            Err(error) => {
                let message =
                    format!("cannot listen on port {port}, which {purpose} needs: {error}");
                return Err(Failure::refused(message).help("choose other ports with --port"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_in_use_error_names_the_port_and_the_component_that_needs_it() {
        let taken = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = taken.local_addr().unwrap().port();
        let failure = check_free(&[(port, "replica r1".to_owned())]).unwrap_err().to_string();
        assert!(failure.contains(&port.to_string()) && failure.contains("replica r1"), "{failure}");
        drop(taken);
        check_free(&[(port, "replica r1".to_owned())]).unwrap();
    }
}
