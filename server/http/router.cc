#include "server/http/router.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/http/error.h"

namespace kv739::http {
namespace {

absl::string_view WithoutSlash(absl::string_view path) {
  if (path.size() > 1 && path.back() == '/') path.remove_suffix(1);
  return path;
}

}  // namespace

Router::Path& Router::AddPath(const std::string& path) {
  return absl::EndsWith(path, "/*")
             ? beginnings_[path.substr(0, path.size() - 1)]
             : paths_[std::string(WithoutSlash(path))];
}

void Router::Add(const std::string& method, const std::string& path,
                 Handler handler) {
  AddPath(path).methods[method] = std::move(handler);
}

void Router::SetOptions(const std::string& path, const PathOptions& options) {
  AddPath(path).options = options;
}

const Router::Path* Router::FindPath(absl::string_view path) const {
  const auto whole = paths_.find(WithoutSlash(path));
  if (whole != paths_.end()) return &whole->second;
  // There are few of them. Of two that match, the longer one stands behind.
  const Path* longest = nullptr;
  for (const auto& [beginning, known] : beginnings_) {
    if (absl::StartsWith(path, beginning)) longest = &known;
  }
  return longest;
}

Router::Match Router::Find(absl::string_view method,
                           absl::string_view path) const {
  Match match;
  const Path* const found = FindPath(path);
  if (found == nullptr) {
    match.refusal = Error(404, "no_such_path", "this path does not exist",
                          "see /openapi.json for the available paths");
    return match;
  }
  const auto handler =
      found->methods.find(std::string(method == "HEAD" ? "GET" : method));
  if (handler != found->methods.end()) {
    match.handler = &handler->second;
    match.options = found->options;
    return match;
  }
  std::string allowed;
  for (const auto& [name, unused] : found->methods) {
    absl::StrAppend(&allowed, allowed.empty() ? "" : ", ", name,
                    name == "GET" ? ", HEAD" : "");
  }
  match.refusal = Error(405, "no_such_method",
                        absl::StrCat("this path accepts only ", allowed),
                        "use one of these methods");
  match.refusal.headers.emplace_back("Allow", allowed);
  return match;
}

}  // namespace kv739::http
