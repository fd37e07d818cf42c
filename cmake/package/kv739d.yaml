# Settings of kv739d. All are optional; /usr/share/kv739/kv739d.yaml describes
# each one. To see the effective values: kv739d --print-settings --settings FILE
# After a change: systemctl restart kv739d
#
# allow_remote_admin lets other hosts stop servers and change the membership
# without credentials. On a cluster that spans several hosts, `kv739 member`,
# `kv739 leader` and `kv739 server stop` need either this setting or the role
# admin. If you enable it, restrict access with a firewall.
#server:
#  allow_remote_admin: true
