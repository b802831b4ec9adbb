"""Changes four things for which Patroni has no setting.

Python runs this module at its start because the directory is in PYTHONPATH.
"""
import json
import os
import sys
import time

SERVER_NAME = "@SERVER_NAME@"


def use_builtin_tls():
    """Keeps the module etcd from switching to pyOpenSSL, which some images have.

    Patroni 3.0 cannot close a socket of pyOpenSSL. A replica would go on watching a server that hangs, and would never see
    that the primary's lock has expired.
    """
    sys.modules["urllib3.contrib.pyopenssl"] = None  # An import then fails as if the module were missing.


def name_the_lock():
    """Names the lock as the server in TLS handshakes, so that a node shows the cluster's certificate.

    Patroni dials IP addresses, for which Python sends no name.
    """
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


def follow_the_servers():
    """Makes Patroni turn to today's servers when all that it knows have failed.

    Patroni asks the lock for the servers only every five minutes, and never reads their addresses from its files again.
    """
    import etcd

    path = os.path.join(os.path.dirname(os.path.dirname(__file__)), "patroni", "all.yml")
    initialize = etcd.Client.__init__

    def initialize_following(client, *args, **options):
        initialize(client, *args, **options)
        servers_at_start = getattr(client, "_get_machines_cache_from_config", None)

        def servers_of_today():
            try:
                with open(path, encoding="utf-8") as file:
                    urls = ["https://" + host for host in json.load(file)["etcd3"]["hosts"]]
            except (OSError, ValueError, KeyError, TypeError):
                urls = []
            return urls or servers_at_start()

        if servers_at_start:
            client._get_machines_cache_from_config = servers_of_today

    etcd.Client.__init__ = initialize_following


def follow_without_delay():
    """Wakes a replica as soon as another one has taken the lock in a switchover.

    Patroni sleeps for 2 s to leave time for that, and the new primary confirms no write until a replica follows it.
    A version of Patroni that sleeps elsewhere is left as it is. Nothing of Patroni is imported here, because its modules
    import each other, and only load in the order that Patroni itself uses.
    """
    sleep = time.sleep

    def sleep_until_lock_changes(seconds):
        caller = sys._getframe(1)
        dcs = None
        if caller.f_code.co_name == "process_unhealthy_cluster":
            dcs = getattr(caller.f_locals.get("self"), "dcs", None)
        if hasattr(dcs, "event"):
            dcs.event.wait(seconds)
        else:
            sleep(seconds)

    time.sleep = sleep_until_lock_changes


# Other programs inherit PYTHONPATH too, such as PostgreSQL with PL/Python.
program = os.path.basename(getattr(sys, "argv", [""])[0])
if program in ("patroni", "patronictl"):
    use_builtin_tls()
    name_the_lock()
    follow_the_servers()
if program == "patroni":
    follow_without_delay()
