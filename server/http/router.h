// Finds the handler of a request by its method and path.
#ifndef KV739_SERVER_HTTP_ROUTER_H_
#define KV739_SERVER_HTTP_ROUTER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "absl/strings/string_view.h"
#include "server/http/message.h"

namespace kv739::http {

struct PathOptions {
  // Credentials are not looked at, so wrong ones do not keep anybody out.
  bool is_public = false;
  // Writes obey If-Match and If-None-Match. Elsewhere they are rejected.
  bool obeys_conditions = false;
  // Writes obey or reject KV739-TTL themselves. Elsewhere it is rejected.
  bool obeys_ttl = false;
  uint64_t body_bytes = 0;  // 0: Limits::body_bytes
};

class Router {
 public:
  // A path is matched whole; a slash at its end does not count. One that ends
  // in
  // "/*" matches all that begin so, unless another one matches more of them.
  void Add(const std::string& method, const std::string& path, Handler handler);
  // For all methods of a path, written as for Add().
  void SetOptions(const std::string& path, const PathOptions& options);

  struct Match {
    const Handler* handler = nullptr;  // null: refuse with `refusal`
    Response refusal;                  // 404, or 405 with what is allowed
    PathOptions options;
  };
  // HEAD goes to the handler of GET.
  Match Find(absl::string_view method, absl::string_view path) const;

 private:
  struct Path {
    std::map<std::string, Handler> methods;
    PathOptions options;
  };

  Path& AddPath(const std::string& path);
  const Path* FindPath(absl::string_view path) const;

  std::map<std::string, Path, std::less<>> paths_;
  std::map<std::string, Path> beginnings_;  // each with its slash at the end
};

}  // namespace kv739::http

#endif  // KV739_SERVER_HTTP_ROUTER_H_
