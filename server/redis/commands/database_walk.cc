#include "server/redis/commands/database_walk.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>

#include "absl/strings/match.h"
#include "kv/base/key_prefix.h"
#include "kv/request/range.h"

namespace kv739::redis {
namespace {

// The first page of a slot is about twice as large as the last slot was, so
// that it seldom reads many hidden keys.
constexpr uint32_t kMinFirstPageKeys = 32;
constexpr size_t kMaxSlotsAhead = 128;
constexpr size_t kMaxKeysAhead = 8192;

// A position near the end of the reserved keys of a slot. With hash tags,
// servers take the slot from the position, so its last bytes are chosen to fit.
std::string NearEndOfReserved(kv::RedisPrefix stem, uint32_t slot) {
  using Suffixes = std::array<uint16_t, kv::kSlotCount>;
  static constexpr auto kPosition = [](kv::RedisPrefix of, uint32_t suffix) {
    return StoredKey({kDatabases - 1, of}, "\xff") +
           static_cast<char>(suffix >> 8) + static_cast<char>(suffix);
  };
  static const std::array<Suffixes, 2> kSuffixes = [] {
    std::array<Suffixes, 2> all{};
    for (const auto of : {kv::RedisPrefix::kShort, kv::RedisPrefix::kLong}) {
      for (uint32_t suffix = 0; suffix <= UINT16_MAX; ++suffix) {
        all[std::to_underlying(of)][kv::TagSlotOf(kPosition(of, suffix))] =
            static_cast<uint16_t>(suffix);
      }
    }
    return all;
  }();
  return kPosition(stem, kSuffixes[std::to_underlying(stem)][slot]);
}

}  // namespace

KeyScope KeyScope::Of(Database database, absl::string_view key_prefix) {
  return {StoredKey(database, key_prefix), database.prefix,
          database.number == 0 ? kDatabases : uint8_t{0}};
}

std::vector<kv::ScanRequest> KeyScope::Ranges() const {
  std::vector<kv::ScanRequest> ranges = {
      {.from = prefix, .keys_only = true, .to = kv::PrefixEnd(prefix)}};
  if (hidden > 0 && absl::StartsWith(StemOf(stem), prefix)) {
    ranges.push_back(ranges.front());
    ranges.front().to = ReservedPrefix(stem, 0);
    ranges.back().from = ReservedPrefix(stem, hidden);
  }
  return ranges;
}

DatabaseWalk::DatabaseWalk(ClusterContext context, KeyScope scope)
    : context_(std::move(context)),
      identity_(context_.client->identity),
      protocol_(context_.client->protocol),
      scope_(std::move(scope)),
      first_page_keys_(kMinFirstPageKeys),
      progress_at_(Now()) {}

bool DatabaseWalk::CheckAccess(bool writes) {
  const std::string error =
      CheckPermission(*services().backend, *identity_, scope_.prefix, writes);
  if (!error.empty()) Finish(EncodeError(error));
  return error.empty();
}

bool DatabaseWalk::IsEmptyScope() const {
  return scope_.Hides(scope_.prefix) ||
         scope_.prefix.size() >
             kv::RequestLimits{
                 .max_key_bytes = services().options.max_key_bytes,
                 .extended = true}
                 .longest_key();
}

void DatabaseWalk::Start(uint32_t small_size) {
  slot_ = 0;
  paused_ = false;
  progress_at_ = Now();
  ReadRanges(scope_.Ranges(), small_size, {});
}

void DatabaseWalk::StartAt(uint32_t slot, std::string from) {
  slot_ = slot;
  from_ = std::move(from);
  Advance();
}

void DatabaseWalk::Fail(const kv::Result& failure) {
  Finish(EncodeError(DescribeFailure(failure)));
}

void DatabaseWalk::SkipRestOfSlot() {
  if (inside_slot()) EnterNextSlot();
}

void DatabaseWalk::Resume() {
  paused_ = false;
  progress_at_ = Now();
  Advance();
}

void DatabaseWalk::Finish(std::string reply) {
  paused_ = true;
  std::exchange(context_.done, nullptr)(std::move(reply));
}

void DatabaseWalk::Execute(kv::Request request, absl::Duration time_left,
                           Backend::Done done) {
  if (request.IsPaged()) request.extension = kv::Extend();
  services().backend->Execute(
      identity_->sender, std::move(request), time_left,
      [self = shared_from_this(),
       done = std::move(done)](kv::Result result) mutable {
        if (result.code == kv::Code::kUnknown && self->context_.done &&
            self->context_.session != nullptr) {
          self->context_.session->OnUnknown(result);
        }
        done(std::move(result));
      });
}

absl::Duration DatabaseWalk::TimeLeft() const {
  return progress_at_ + services().options.timeout - Now();
}

void DatabaseWalk::ReadRanges(std::vector<kv::ScanRequest> ranges,
                              uint32_t max_keys, Entries found) {
  ranges.front().max_keys = max_keys;
  kv::Request request = kv::RangeRequest(ranges.front());
  // The slots get the rest of the time if the range is too slow.
  Execute(std::move(request), TimeLeft() / 2,
          [this, ranges = std::move(ranges), max_keys,
           found = std::move(found)](const kv::Result& result) mutable {
            if (!result.ok()) return Advance();
            kv::ScanPage& page = *result.page;
            progress_at_ = Now();
            std::ranges::move(page.entries, std::back_inserter(found));
            if (!page.more) {
              ranges.erase(ranges.begin());
            } else if (found.size() >= max_keys || !kv::IsFast(page)) {
              return Advance();
            } else {
              ranges.front().ContinueAt(std::move(page.next_from));
            }
            if (!ranges.empty())
              return ReadRanges(std::move(ranges), max_keys, std::move(found));
            slot_ = kv::kSlotCount;
            Visit(std::move(found));
          });
}

void DatabaseWalk::Advance() {
  while (!paused_) {
    if (ahead_.empty() || ahead_.front() == nullptr ||
        !ahead_.front()->has_value()) {
      return RequestAhead();
    }
    const Response response = std::exchange(ahead_.front(), nullptr);
    const kv::Result& result = **response;
    if (!result.ok()) return Fail(result);
    if (!Visit(TakePage(*result.page))) paused_ = true;
  }
}

// It is never further ahead than it has come, so a short walk wastes little.
void DatabaseWalk::RequestAhead() {
  const size_t wanted = std::min({slots_visited_ + 1, kMaxSlotsAhead,
                                  kMaxKeysAhead / first_page_keys_,
                                  size_t{kv::kSlotCount - slot_}});
  if (ahead_.empty()) ahead_.emplace_back();
  const auto request = [this](uint32_t slot, const std::string& from) {
    auto response = std::make_shared<std::optional<kv::Result>>();
    RequestPage(slot, from, {}, response);
    return response;
  };
  if (ahead_.front() == nullptr) ahead_.front() = request(slot_, from_);
  while (ahead_.size() < wanted) {
    ahead_.push_back(request(slot_ + static_cast<uint32_t>(ahead_.size()), ""));
  }
}

// A page that ends among the keys of other databases is continued after them at
// once, with `found` as its start, so that slots do not wait for each other.
void DatabaseWalk::RequestPage(uint32_t slot, const std::string& from,
                               Entries found, const Response& response) {
  kv::Request request = kv::ScanPageRequest(
      {.slot = slot,
       .from = from,
       .prefix = scope_.prefix,
       .max_keys = from.empty() ? first_page_keys_ : kv::kMaxScanKeys,
       .keys_only = true,
       .one_slot = true});
  Execute(std::move(request), TimeLeft(),
          [this, slot, response,
           found = std::move(found)](kv::Result result) mutable {
            if (context_.done == nullptr) return;
            if (result.ok()) {
              progress_at_ = Now();
              kv::ScanPage& page = *result.page;
              for (kv::ScanPage::Entry& entry : page.entries) {
                if (!scope_.Hides(entry.key)) found.push_back(std::move(entry));
              }
              if (scope_.hidden == kDatabases && page.next_slot == slot &&
                  scope_.Hides(page.next_from) &&
                  page.next_from < NearEndOfReserved(scope_.stem, slot)) {
                return RequestPage(slot, NearEndOfReserved(scope_.stem, slot),
                                   std::move(found), response);
              }
              page.entries = std::move(found);
            }
            *response = std::move(result);
            if (!ahead_.empty() && ahead_.front() == response) Advance();
          });
}

DatabaseWalk::Entries DatabaseWalk::TakePage(kv::ScanPage& page) {
  keys_in_slot_ += page.entries.size();
  if (page.more && page.next_slot == slot_) {
    from_ = page.next_from;
  } else {
    EnterNextSlot();
  }
  return std::move(page.entries);
}

void DatabaseWalk::EnterNextSlot() {
  first_page_keys_ = static_cast<uint32_t>(std::min<size_t>(
      kMinFirstPageKeys + 2 * keys_in_slot_, kv::kMaxScanKeys));
  keys_in_slot_ = 0;
  ++slots_visited_;
  ++slot_;
  from_.clear();
  ahead_.pop_front();
}

}  // namespace kv739::redis
