// Notices when the name that a server listens on gets an address of this host
// that the server lacks, as after a move to another subnet or with late IPv6.
//
// Threads: one at a time. It never blocks for DNS.
#ifndef KV739_SERVER_OS_ADDRESS_WATCH_H_
#define KV739_SERVER_OS_ADDRESS_WATCH_H_

#include <future>
#include <string>
#include <vector>

#include "absl/time/time.h"

namespace kv739::server {

class AddressWatch {
 public:
  static constexpr absl::Duration kInterval = absl::Seconds(5);

  struct Change {
    std::string gained;  // numeric, with the port; empty: nothing has changed
    bool replaces = false;  // the name leads to none of the sockets any more
    absl::Time since;
  };

  // `bind` is what ListenOn() took, and `listening` the addresses it returned.
  AddressWatch(std::string bind, std::vector<std::string> listening);

  // Returns what the latest lookup has shown, and starts the next one when due.
  const Change& Look(absl::Time now);

 private:
  const std::string bind_;
  const std::vector<std::string> listening_;
  absl::Time next_lookup_;
  std::future<std::vector<std::string>> lookup_;
  Change change_;
};

}  // namespace kv739::server

#endif  // KV739_SERVER_OS_ADDRESS_WATCH_H_
