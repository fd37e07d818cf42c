# Adds up files of `kv739-sim --probes`, and fails if no seed has reached some probe, rare event or
# pair of faults.
{ seeds[substr($0, length($1) + 2)] += $1 }
END {
  for (name in seeds) {
    ++probes
    if (seeds[name] == 0) { print "never reached: " name; ++missed }
  }
  printf "%d of %d probes reached\n", probes - missed, probes
  exit missed > 0 || probes == 0
}
