// Finds the addresses of other servers without making the asker wait.
//
// Numeric ones and those found before are there at once; a name found before is
// asked for again all the same, for the next time. One thread, which starts
// with the first name, asks for one name after the other. At the end nobody
// waits for it: it ends when the system's resolver lets it. A name that is not
// found is retried after a quarter of the time for which that has been so, and
// at least every five seconds.
//
// Any thread. Callbacks run in the caller's thread, before Resolve() returns,
// or in the resolver's.
#ifndef KV739_KV_NET_ADDRESS_RESOLVER_H_
#define KV739_KV_NET_ADDRESS_RESOLVER_H_

#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "kv/net/socket.h"

namespace kv739 {

class AddressResolver {
 public:
  using Addresses = std::vector<SocketAddress>;
  using Done = absl::AnyInvocable<void(absl::StatusOr<Addresses>)>;
  // Names that wait, and names that are remembered.
  static constexpr size_t kMaxNames = 4096;

  ~AddressResolver();
  void Resolve(const std::string& host_port, Done done);
  // Callbacks that were not called are dropped; none runs any more.
  void Stop();

 private:
  struct Question {
    std::string host_port;
    std::vector<Done> askers;
  };
  struct Failure {
    absl::Status status;
    std::chrono::steady_clock::time_point since;
    std::chrono::steady_clock::time_point retry_at;
  };
  struct State {
    std::mutex mutex;  // guards what follows
    std::condition_variable changed;
    std::deque<Question> questions;
    absl::flat_hash_map<std::string, Addresses> found;
    bool running = false;
    bool calling = false;  // back
    bool stopping = false;
    // Only the resolver's thread uses these.
    absl::flat_hash_map<std::string, Failure> failures;
  };
  static void Run(State* state);
  static absl::StatusOr<Addresses> LookUp(const std::string& host_port,
                                          State* state);

  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace kv739

#endif  // KV739_KV_NET_ADDRESS_RESOLVER_H_
