# Settings of kv739d. All are optional; /usr/share/kv739/kv739d.yaml describes
# each one. To see the effective values: kv739d --print-settings --settings FILE
# After a change: systemctl restart kv739d
