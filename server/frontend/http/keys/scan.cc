#include "server/frontend/http/keys/scan.h"

#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "kv/request/key_walk.h"
#include "kv/text/operation_json.h"
#include "kv/text/value_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"

namespace kv739::http_frontend {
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

}  // namespace

Json EntryJson(const kv::ScanPage::Entry& entry, bool keys_only) {
  Json json = {{"key", ValueJson(entry.key)}};
  if (!keys_only && !kv::IsCollection(entry.type))
    json["value"] = ValueJson(entry.value);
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

void Scan(const KeyClient& client, const RouteRequest& request,
          http::Reply reply) {
  const Parameters& parameters = request.parameters;
  PageRequest page;
  page.scan.prefix = std::string(parameters.Text("prefix"));
  page.scan.keys_only = parameters.Flag("keys_only");
  page.limit = parameters.Count("limit").value_or(kDefaultPage);
  page.stale = parameters.Flag("stale");
  const absl::Status cursor =
      ParseCursor(parameters.Text("cursor"), &page.scan);
  if (!cursor.ok()) return reply(BadRequest(cursor));
  GivePage(client, std::move(page), request.response_memory, std::move(reply));
}

}  // namespace kv739::http_frontend
