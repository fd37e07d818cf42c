#include "server/frontend/http/folders.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "client/admin/report/value_json.h"
#include "server/base/clock.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/folder_listing.h"
#include "server/frontend/http/request.h"
#include "server/frontend/http/scan.h"

namespace kv739::gateway {
namespace {

constexpr uint64_t kMostFolderKeys = 100'000;
constexpr absl::Duration kFolderScanTime = absl::Seconds(2);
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
        reply_(std::move(reply)),
        until_(server::MonotonicTime() + kFolderScanTime) {}

  void ReadPage(uint32_t slot, const std::string& from) {
    kv::Request request;
    request.action = kv::Action::kScan;
    request.scan = std::make_shared<kv::ScanRequest>();
    request.scan->slot = slot;
    request.scan->from = from;
    request.scan->prefix = listing_.prefix();
    request.scan->keys_only = true;
    request.scan->max_keys =
        static_cast<uint32_t>(kMostFolderKeys - listing_.added());
    client_.Execute(
        std::move(request),
        [self = shared_from_this()](kv::Result& result) {
          self->OnPage(result);
        },
        KeyClient::Callback::kSlow);
  }

 private:
  struct Key {
    const std::string* name = nullptr;
    std::optional<size_t> bytes;
  };

  void OnPage(const kv::Result& result) {
    if (!result.ok()) return reply_(Failure(result));
    const kv::ScanPage& page = *result.page;
    for (const kv::ScanPage::Entry& entry : page.entries) {
      listing_.Add(entry.key);
    }
    complete_ = !page.more;
    const bool fits = listing_.bytes() <= http::kUncountedBytes ||
                      memory_->TryGrow(&lease_, listing_.bytes());
    if (page.more && fits && listing_.added() < kMostFolderKeys &&
        server::MonotonicTime() < until_) {
      return ReadPage(page.next_slot, page.next_from);
    }
    keys_.reserve(listing_.keys().size());
    for (const std::string& key : listing_.keys()) {
      keys_.push_back({&key, std::nullopt});
    }
    until_ = server::MonotonicTime() + kSizingTime;
    Measure(0);
  }

  void Measure(size_t first) {
    if (first == keys_.size() || sized_bytes_ >= kMostSizedBytes ||
        server::MonotonicTime() >= until_) {
      return Finish();
    }
    const size_t end = std::min(first + kSizesAtOnce, keys_.size());
    reading_ = end - first;
    for (size_t i = first; i < end; ++i) {
      client_.Execute(
          KeyRequest(kv::Action::kGet, *keys_[i].name),
          [self = shared_from_this(), i, end](kv::Result& result) {
            if (result.ok() && result.found) {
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
    for (const auto& [name, count] : listing_.folders()) {
      folders.push_back({{"name", admin::ValueJson(name)}, {"keys", count}});
    }
    Json keys = Json::array();
    for (const Key& key : keys_) {
      keys.push_back({{"key", admin::ValueJson(*key.name)},
                      {"bytes", key.bytes ? Json(*key.bytes) : Json(nullptr)}});
    }
    lease_ = {};
    reply_(JsonAnswer({{"prefix", admin::ValueJson(listing_.prefix())},
                       {"delimiter", admin::ValueJson(listing_.delimiter())},
                       {"folders", std::move(folders)},
                       {"keys", std::move(keys)},
                       {"complete", complete_},
                       {"truncated", listing_.truncated()},
                       {"scanned", listing_.added()}}));
  }

  const KeyClient client_;
  FolderListing listing_;
  const std::shared_ptr<http::MemoryBudget> memory_;
  http::MemoryBudget::Lease lease_;  // for listing_
  http::Reply reply_;
  absl::Time until_;
  bool complete_ = false;
  std::vector<Key> keys_;
  std::atomic<size_t> reading_{0};
  std::atomic<uint64_t> sized_bytes_{0};
};

}  // namespace

void ListFolder(const KeyClient& client, const http::Request& request,
                http::Reply reply) {
  const auto parameters =
      Parameters::Parse(request.query, {"prefix", "delimiter", "limit"});
  if (!parameters.ok()) return reply(BadRequest(parameters.status()));
  const auto limit = parameters->Count("limit", kDefaultPage, kLargestPage);
  if (!limit.ok()) return reply(BadRequest(limit.status()));
  const std::string* const prefix = parameters->Find("prefix");
  const std::string* const delimiter = parameters->Find("delimiter");
  std::make_shared<FolderScan>(
      client,
      FolderListing(prefix == nullptr ? "" : *prefix,
                    delimiter == nullptr ? "/" : *delimiter, *limit),
      request.response_memory, std::move(reply))
      ->ReadPage(0, "");
}

}  // namespace kv739::gateway
