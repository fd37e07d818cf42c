# Settings for the servers of compose.yaml, and the defaults of the image's single server.
#
# A request through a published port comes from the Docker bridge, and `kv739`
# in one container makes admin calls to the others. Neither counts as local. With
# these settings, everyone who can reach a port may write and administer. Enable
# TLS before you publish a port beyond 127.0.0.1.
http:
  remote_writes: true
redis:
  enabled: true
  remote_writes: true
server:
  allow_remote_admin: true
