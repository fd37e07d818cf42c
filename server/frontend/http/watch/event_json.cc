#include "server/frontend/http/watch/event_json.h"

#include <deque>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/text/transaction_json.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {
namespace {

constexpr size_t kEventCacheBytes = 12 << 20;
constexpr size_t kMaxCachedEvents = 64;

struct EncodedEvent {
  kv::WatchEvent event;
  std::shared_ptr<http::SharedChunk> json;

  size_t bytes() const { return event.value.size() + json->bytes.size(); }
};

}  // namespace

std::shared_ptr<http::SharedChunk> EncodeEvent(kv::WatchEvent event) {
  thread_local std::deque<EncodedEvent> cache;  // newest first
  const bool large = event.value.size() >= kv::kLargeValueBytes;
  size_t bytes = 0;
  for (size_t n = 0; large && n < cache.size(); ++n) {
    if (cache[n].event == event) return cache[n].json;
    bytes += cache[n].bytes();
  }
  auto json = std::make_shared<http::SharedChunk>();
  json->bytes = JsonText(WatchEventJson(event));
  absl::StrAppend(&json->bytes, kEndOfEvent);
  if (!large) return json;
  cache.push_front({std::move(event), json});
  bytes += cache.front().bytes();
  for (; bytes > kEventCacheBytes || cache.size() > kMaxCachedEvents;
       cache.pop_back()) {
    bytes -= cache.back().bytes();
  }
  return json;
}

}  // namespace kv739::http_frontend
