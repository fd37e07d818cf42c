#include "server/frontend/http/keys/scan.h"

#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "kv/base/types.h"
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
        until_(server::MonotonicTime() + kLookFor) {}

  void Next() {
    SkipSlots();
    if (request_.scan.slot >= kv::kSlotCount) return Finish(/*more=*/false);
    kv::Request next;
    next.action = kv::Action::kScan;
    next.stale = request_.stale;
    next.scan = std::make_shared<kv::ScanRequest>(request_.scan);
    next.scan->max_keys =
        static_cast<uint32_t>(request_.limit - entries_.size());
    client_.Execute(
        std::move(next),
        [self = shared_from_this()](kv::Result& result) {
          self->OnPage(result);
        },
        KeyClient::Callback::kSlow);
  }

 private:
  bool Wants(size_t slot) const {
    return request_.slots.empty() || request_.slots[slot];
  }

  void SkipSlots() {
    kv::ScanRequest& cursor = request_.scan;
    while (cursor.slot < kv::kSlotCount && !Wants(cursor.slot)) {
      ++cursor.slot;
      cursor.from.clear();
    }
  }

  void OnPage(const kv::Result& result) {
    if (!result.ok()) {
      // What there is goes out, and the next page says what is wrong.
      if (!entries_.empty()) return Finish(/*more=*/true);
      return reply_(Failure(result));
    }
    for (const kv::ScanPage::Entry& entry : result.page->entries) Take(entry);
    request_.scan.slot = result.page->next_slot;
    request_.scan.from = result.page->next_from;
    const bool more = result.page->more;
    if (!more || entries_.size() >= request_.limit || bytes_ >= kMaxBytes ||
        server::MonotonicTime() >= until_ ||
        (bytes_ > http::kUncountedBytes &&
         !memory_->TryGrow(&lease_, bytes_))) {
      return Finish(more);
    }
    Next();
  }

  void Take(const kv::ScanPage::Entry& from) {
    if (!Wants(kv::SlotOf(request_.function, from.key))) return;
    bytes_ += from.key.size() + from.value.size();
    entries_.push_back(EntryJson(from, request_.scan.keys_only));
  }

  void Finish(bool more) {
    Json json = std::move(request_.begin);
    json["entries"] = std::move(entries_);
    json["cursor"] = more ? Json(CursorWord(request_.scan)) : Json(nullptr);
    lease_ = {};
    reply_(JsonAnswer(json));
  }

  const KeyClient client_;
  PageRequest request_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  http::MemoryBudget::Lease lease_;  // for entries_
  http::Reply reply_;
  const absl::Time until_;
  Json entries_ = Json::array();
  size_t bytes_ = 0;
};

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

}  // namespace kv739::gateway
