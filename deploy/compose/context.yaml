# Default options for every `navarch` command in these containers.
ca_file: /etc/navarch/tls/ca.pem
token_file: /var/lib/navarch/admin.token
