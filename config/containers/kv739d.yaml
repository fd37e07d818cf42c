# The image's /etc/kv739/kv739d.yaml. /usr/share/kv739/kv739d.yaml describes all settings.
redis:
  enabled: true
