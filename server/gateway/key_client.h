// The cluster as any client sees it: the asynchronous calls of lib739kv.
//
// The client is opened by the first request. How many operations may wait at
// once is the library's bound; those beyond it end with KV739_E_OVERLOADED.
//
// Threads: any. An answer comes on a thread of the library, which it must not
// hold up, or at once when the operation was not taken.
#ifndef KV739_SERVER_GATEWAY_KEY_CLIENT_H_
#define KV739_SERVER_GATEWAY_KEY_CLIENT_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "client/lib739kv.h"
#include "kv/cluster/find_security.h"
#include "server/base/gate.h"

namespace kv739::gateway {

// How a call of lib739kv ended. Valid while it is being told.
struct KeyAnswer {
  int code = KV739_OK;
  absl::string_view problem;             // of an error: what went wrong
  const kv739_result* result = nullptr;  // null for errors
};
struct PageAnswer {
  int code = KV739_OK;
  absl::string_view problem;
  const kv739_scan_result* page = nullptr;
};

class KeyClient {
 public:
  using Done = absl::AnyInvocable<void(const KeyAnswer&)>;
  using PageDone = absl::AnyInvocable<void(const PageAnswer&)>;

  static constexpr int kMaxPending = 4096;
  static constexpr int kTimeoutMs = 5000;

  // `server`, as host:port, is asked first and tells of the others.
  KeyClient(std::string server, kv::ClientSecurity security)
      : server_(std::move(server)), security_(std::move(security)) {}
  ~KeyClient() { Close(); }
  KeyClient(const KeyClient&) = delete;
  KeyClient& operator=(const KeyClient&) = delete;

  void Get(absl::string_view key, Done done);
  void Put(absl::string_view key, absl::string_view value, Done done);
  // Put() that does not ask what was there.
  void Set(absl::string_view key, absl::string_view value, Done done);
  void Delete(absl::string_view key, Done done);
  void Append(absl::string_view key, absl::string_view value, Done done);
  void Cas(absl::string_view key, uint64_t expected, absl::string_view value,
           Done done);
  void DeleteIf(absl::string_view key, uint64_t expected, Done done);
  void Scan(absl::string_view prefix, size_t max_keys, int flags,
            const kv739_scan_cursor& cursor, PageDone done);

  // What was begun since the last one travels together.
  void EndTurn();
  // Calls that wait end with KV739_E_CLOSED, or KV739_E_UNKNOWN, before it
  // returns; later ones at once.
  void Close();

 private:
  template <typename Answer, typename Call>
  void Run(absl::AnyInvocable<void(const Answer&)> done, Call call);
  // KV739_OK, and client_ is there.
  int Open();

  const std::string server_;
  const kv::ClientSecurity security_;
  server::Gate gate_;
  std::mutex mutex_;  // guards the opening
  kv739_client* client_ = nullptr;
  std::atomic<bool> held_{false};
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_KEY_CLIENT_H_
