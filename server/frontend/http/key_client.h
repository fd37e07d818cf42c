// The cluster as any client sees it: the asynchronous calls of lib739kv, made
// for one caller. A value; a request that takes several calls keeps a copy.
//
// Threads: any. An answer comes on a thread of the library, which it must not
// hold up, or at once when the operation was not taken.
#ifndef KV739_SERVER_GATEWAY_KEY_CLIENT_H_
#define KV739_SERVER_GATEWAY_KEY_CLIENT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/strings/string_view.h"
#include "client/lib739kv.h"
#include "server/frontend/http/shared_client.h"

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

  // `asker`: what server::Access::PassOn() says of the caller.
  KeyClient(SharedClient* shared, std::shared_ptr<const std::string> asker)
      : shared_(shared), asker_(std::move(asker)) {}

  void Get(absl::string_view key, Done done) const;
  void Put(absl::string_view key, absl::string_view value, Done done) const;
  // Put() that does not ask what was there.
  void Set(absl::string_view key, absl::string_view value, Done done) const;
  void Delete(absl::string_view key, Done done) const;
  void Append(absl::string_view key, absl::string_view value, Done done) const;
  void Cas(absl::string_view key, uint64_t expected, absl::string_view value,
           Done done) const;
  void DeleteIf(absl::string_view key, uint64_t expected, Done done) const;
  void Scan(absl::string_view prefix, size_t max_keys, int flags,
            const kv739_scan_cursor& cursor, PageDone done) const;

 private:
  template <typename Answer, typename Call>
  void Run(absl::AnyInvocable<void(const Answer&)> done, Call call) const;

  SharedClient* shared_;
  std::shared_ptr<const std::string> asker_;
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_KEY_CLIENT_H_
