#include "server/frontend/http/keys/scan.h"

#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "kv/request/key_walk.h"
#include "kv/text/operation_json.h"
#include "kv/text/value_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"

namespace kv739::gateway {
namespace {

constexpr size_t kMaxBytes = 1 << 20;
// Where few keys match, further pages of the servers are looked at for so long.
constexpr absl::Duration kLookFor = absl::Seconds(2);

// Gathers pages of the servers until there is one for the client.
class Gathering : public std::enable_shared_from_this<Gathering> {
 public:
  Gathering(KeyClient client, PageRequest request,
            std::shared_ptr<http::MemoryBudget> memory, http::Reply reply)
      : client_(std::move(client)),
        request_(std::move(request)),
        memory_(std::move(memory)),
        reply_(std::move(reply)),
        until_(server::MonotonicTime() + kLookFor),
        walk_(kv::KeyWalk::Kind::kList,
              kv::ScanPageRequest(request_.scan, request_.stale),
              request_.limit) {
    if (request_.slots.empty()) return;
    walk_.SelectSlots(request_.function, [this](kv::Slot slot) -> bool {
      return request_.slots[slot];
    });
  }

  void Next() {
    if (walk_.done()) return Finish();
    client_.Execute(
        walk_.Next(),
        [self = shared_from_this()](kv::Result& result) {
          self->OnPage(result);
        },
        KeyClient::Callback::kSlow);
  }

 private:
  void OnPage(const kv::Result& result) {
    if (!walk_.Add(result)) {
      // What there is goes out, and the next page says what is wrong.
      return entries_.empty() ? reply_(Failure(result)) : Finish();
    }
    for (const kv::ScanPage::Entry& entry : result.page->entries) {
      if (!walk_.Includes(entry.key)) continue;
      bytes_ += entry.key.size() + entry.value.size();
      entries_.push_back(EntryJson(entry, request_.scan.keys_only));
    }
    if (walk_.done() || bytes_ >= kMaxBytes ||
        server::MonotonicTime() >= until_ ||
        (bytes_ > http::kUncountedBytes &&
         !memory_->TryGrow(&lease_, bytes_))) {
      return Finish();
    }
    Next();
  }

  void Finish() {
    Json json = std::move(request_.begin);
    json["entries"] = std::move(entries_);
    json["cursor"] =
        walk_.more() ? Json(CursorWord(walk_.position())) : Json(nullptr);
    lease_ = {};
    reply_(JsonAnswer(json));
  }

  const KeyClient client_;
  PageRequest request_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  http::MemoryBudget::Lease lease_;  // for entries_
  http::Reply reply_;
  const absl::Time until_;
  kv::KeyWalk walk_;
  Json entries_ = Json::array();
  size_t bytes_ = 0;
};

absl::StatusOr<PageRequest> ParsePageRequest(const http::Request& request) {
  const auto parameters = Parameters::Parse(
      request.query, {"prefix", "limit", "cursor", "keys_only", "stale"});
  if (!parameters.ok()) return parameters.status();
  PageRequest page;
  if (const std::string* prefix = parameters->Find("prefix")) {
    page.scan.prefix = *prefix;
  }
  const auto limit = parameters->Count("limit", kDefaultPage, kLargestPage);
  if (!limit.ok()) return limit.status();
  page.limit = *limit;
  const auto keys_only = parameters->Flag("keys_only");
  if (!keys_only.ok()) return keys_only.status();
  page.scan.keys_only = *keys_only;
  const auto stale = parameters->Flag("stale");
  if (!stale.ok()) return stale.status();
  page.stale = *stale;
  if (const std::string* word = parameters->Find("cursor")) {
    const absl::Status cursor = ParseCursor(*word, &page.scan);
    if (!cursor.ok()) return cursor;
  }
  return page;
}

}  // namespace

Json EntryJson(const kv::ScanPage::Entry& entry, bool keys_only) {
  Json json = {{"key", ValueJson(entry.key)}};
  if (!keys_only) json["value"] = ValueJson(entry.value);
  AddVersion(entry.version, &json);
  AddAttributes(entry, &json);
  return json;
}

void GivePage(const KeyClient& client, PageRequest request,
              std::shared_ptr<http::MemoryBudget> memory, http::Reply reply) {
  std::make_shared<Gathering>(client, std::move(request), std::move(memory),
                              std::move(reply))
      ->Next();
}

void Scan(const KeyClient& client, const http::Request& request,
          http::Reply reply) {
  auto page = ParsePageRequest(request);
  if (!page.ok()) return reply(BadRequest(page.status()));
  GivePage(client, *std::move(page), request.response_memory, std::move(reply));
}

}  // namespace kv739::gateway
