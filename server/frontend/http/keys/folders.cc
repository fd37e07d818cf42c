#include "server/frontend/http/keys/folders.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "kv/request/range.h"
#include "kv/text/value_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/keys/folder_listing.h"
#include "server/frontend/http/keys/range_query.h"
#include "server/frontend/http/keys/scan.h"
#include "server/frontend/http/request.h"

namespace kv739::http_frontend {
namespace {

// A slow page costs about the same whatever its size, so these are full, and
// few. A fast page is short while it is likely to end in a large folder.
constexpr int kMostSlowFolderPages = 16;
constexpr uint32_t kShortFolderPage = 100;
constexpr absl::Duration kFolderRangeTime = absl::Seconds(1);
// A scan without values does not report their sizes, so the listed keys are
// read: a few at a time, and only up to these bounds.
constexpr size_t kSizesAtOnce = 8;
constexpr uint64_t kMostSizedBytes = 8 << 20;
constexpr absl::Duration kSizingTime = absl::Seconds(1);

// One step runs at a time, except for the reads of one round of Measure().
class FolderScan : public std::enable_shared_from_this<FolderScan> {
 public:
  FolderScan(KeyClient client, FolderListing listing,
             std::shared_ptr<http::MemoryBudget> memory, http::Reply reply)
      : client_(std::move(client)),
        listing_(std::move(listing)),
        memory_(std::move(memory)),
        reply_(std::move(reply)) {}

  void ReadRange(kv::ScanRequest range) {
    range.keys_only = true;
    client_.Execute(
        kv::RangeRequest(range),
        [self = shared_from_this(), range](kv::Result& result) {
          self->OnRange(range, result);
        },
        KeyClient::Callback::kSlow);
  }

 private:
  struct Key {
    const std::string* name = nullptr;
    std::optional<size_t> bytes;
  };

  bool MayGoOn() {
    return server::MonotonicTime() < started_ + kFolderRangeTime &&
           (listing_.bytes() <= http::kUncountedBytes ||
            memory_->TryGrow(&lease_, listing_.bytes()));
  }

  void OnRange(kv::ScanRequest range, const kv::Result& result) {
    if (!result.ok()) return reply_(Failure(result));
    client_ = client_.Admitted();
    const kv::ScanPage& page = *result.page;
    const kv::RangeMethod method =
        page.method.value_or(kv::RangeMethod::kAllSlots);
    method_ = std::max(method_.value_or(method), method);
    if (kv::IsSlow(method)) ++slow_pages_;
    next_key_ = listing_.AddInOrder(page);
    if (!next_key_ || listing_.full() || slow_pages_ == kMostSlowFolderPages ||
        !MayGoOn()) {
      return StartMeasuring();
    }
    range.from = *next_key_;
    const bool skipped = range.from != page.next_from;
    range.max_keys = skipped && !kv::IsSlow(method) ? kShortFolderPage : 0;
    ReadRange(std::move(range));
  }

  void StartMeasuring() {
    keys_.reserve(listing_.items().size());
    for (const auto& [name, item] : listing_.items()) {
      if (!item.is_folder) keys_.push_back({&name, std::nullopt});
    }
    started_ = server::MonotonicTime();
    Measure(0);
  }

  void Measure(size_t first) {
    if (first == keys_.size() || sized_bytes_ >= kMostSizedBytes ||
        server::MonotonicTime() >= started_ + kSizingTime) {
      return Finish();
    }
    const size_t end = std::min(first + kSizesAtOnce, keys_.size());
    reading_ = end - first;
    for (size_t i = first; i < end; ++i) {
      kv::Request get = KeyRequest(kv::Action::kGet, *keys_[i].name);
      get.extension = kv::Extend();  // so that no pages of a hash are read
      client_.Execute(
          std::move(get),
          [self = shared_from_this(), i, end](kv::Result& result) {
            if (result.ok() && result.found && !kv::IsCollection(result.type)) {
              self->keys_[i].bytes = result.value.size();
              self->sized_bytes_ += result.value.size();
            }
            if (--self->reading_ == 0) self->Measure(end);
          },
          KeyClient::Callback::kSlow);
    }
  }

  void Finish() {
    Json folders = Json::array();
    for (const auto& [name, item] : listing_.items()) {
      if (!item.is_folder) continue;
      folders.push_back({{"name", ValueJson(name)},
                         {"keys", item.keys},
                         {"exact", !item.skipped}});
    }
    Json keys = Json::array();
    for (const Key& key : keys_) {
      keys.push_back({{"key", ValueJson(*key.name)},
                      {"bytes", key.bytes ? Json(*key.bytes) : Json(nullptr)}});
    }
    Json json = {{"prefix", ValueJson(listing_.prefix())},
                 {"delimiter", ValueJson(listing_.delimiter())},
                 {"folders", std::move(folders)},
                 {"keys", std::move(keys)},
                 {"complete", true}};
    AddContinuation(next_key_.has_value(), next_key_.value_or(""), &json);
    if (method_) AddRangeMethod(*method_, &json);
    lease_ = {};
    reply_(JsonAnswer(json));
  }

  KeyClient client_;
  FolderListing listing_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  http::MemoryBudget::Lease lease_;  // for listing_
  http::Reply reply_;
  absl::Time started_ = server::MonotonicTime();  // the listing, then the sizes
  std::optional<kv::RangeMethod> method_;
  std::optional<std::string> next_key_;
  int slow_pages_ = 0;
  std::vector<Key> keys_;
  std::atomic<size_t> reading_{0};
  std::atomic<uint64_t> sized_bytes_{0};
};

}  // namespace

void ListFolder(const KeyClient& client, const RouteRequest& request,
                http::Reply reply) {
  const Parameters& parameters = request.parameters;
  auto range = ParseRange(parameters);
  if (!range.ok()) return reply(BadRequest(range.status()));
  const std::string* const delimiter = parameters.Find("delimiter");
  const auto scan = std::make_shared<FolderScan>(
      client,
      FolderListing(std::string(parameters.Text("prefix")),
                    delimiter == nullptr ? "/" : *delimiter,
                    parameters.Count("limit").value_or(kDefaultPage)),
      request.response_memory, std::move(reply));
  scan->ReadRange(*std::move(range));
}

}  // namespace kv739::http_frontend
