"""Makes Patroni name the lock as the server in its TLS handshakes, so that a node shows the cluster's certificate.

Patroni has no setting for that. It dials IP addresses, for which Python sends no name. Python runs this module at its start
because the directory is in PYTHONPATH.
"""
import os
import sys

SERVER_NAME = "@SERVER_NAME@"


def name_the_lock():
    import etcd  # Patroni's client for the lock is a subclass of etcd.Client
    import urllib3

    class LockPool(urllib3.HTTPSConnectionPool):
        def __init__(self, host, *args, **options):
            # The certificate is for the address, not for the name.
            options.update(server_hostname=SERVER_NAME, assert_hostname=host.strip("[]"))
            super().__init__(host, *args, **options)

    initialize = etcd.Client.__init__

    def initialize_with_name(client, *args, **options):
        initialize(client, *args, **options)
        client.http.pool_classes_by_scheme = dict(client.http.pool_classes_by_scheme, https=LockPool)

    etcd.Client.__init__ = initialize_with_name


# Other programs inherit PYTHONPATH too, such as PostgreSQL with PL/Python.
if os.path.basename(getattr(sys, "argv", [""])[0]) in ("patroni", "patronictl"):
    name_the_lock()
