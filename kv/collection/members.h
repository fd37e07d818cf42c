// What the elements of each type of collection mean. Whatever Collection says
// of missing pages holds here too.
//
//   list        no order; the data is the element
//   hash, set   order: the member's hash and size; data: member, then value
//   sorted set  the same with the score as the value. By score, the order is
//               the score and the member's start, and the data is its rest
//   stream      order: the id; data: fields and values, as strings with sizes
#ifndef KV739_KV_COLLECTION_MEMBERS_H_
#define KV739_KV_COLLECTION_MEMBERS_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "kv/collection/collection.h"

namespace kv739::kv {

// ---- hashes and sets ----

std::optional<std::string> FindMember(Collection& all,
                                      absl::string_view member);
// Both return whether the number of members has changed.
bool PutMember(Collection& all, absl::string_view member,
               absl::string_view value = "");
bool EraseMember(Collection& all, absl::string_view member);
using MemberVisitor =
    absl::FunctionRef<bool(absl::string_view member, absl::string_view value)>;
void VisitMembers(Collection& all, Collection::Span span, MemberVisitor visit);
// Visits about `count` members, and returns the next cursor: below 2^53, and 0
// at the end. A member that stays is visited whatever else changes.
uint64_t ScanMembers(Collection& all, uint64_t cursor, uint64_t count,
                     MemberVisitor visit);

// ---- sorted sets ----

double ScoreOfValue(absl::string_view value);  // that a MemberVisitor gets
std::string ValueOfScore(double score);
std::optional<double> FindScore(Collection& all, absl::string_view member);
void PutScore(Collection& all, absl::string_view member, double score);
bool EraseScored(Collection& all, absl::string_view member);
// The number of elements before these, or with `upper` up to these.
uint64_t RankOfScore(Collection& all, double score, bool upper);
uint64_t RankOfScored(Collection& all, double score, absl::string_view member,
                      bool upper = false);
using ScoreVisitor =
    absl::FunctionRef<bool(absl::string_view member, double score)>;
void VisitByScore(Collection& all, Collection::Span span, ScoreVisitor visit);
std::string FormatScore(double score);
std::optional<double> ParseScore(absl::string_view text);  // never NaN

// ---- streams ----

struct StreamId {
  uint64_t ms = 0;
  uint64_t sequence = 0;

  static StreamId OfOrder(absl::string_view order);
  // "MS-SEQUENCE", or "MS" with the given sequence.
  static std::optional<StreamId> Parse(absl::string_view text,
                                       uint64_t if_no_sequence = 0);
  std::string Order() const;
  std::string ToString() const;
  // NOLINTNEXTLINE(modernize-use-nullptr): a false finding of clang-tidy 14
  auto operator<=>(const StreamId&) const = default;
};

// What XINFO tells of the entries that a stream no longer has.
struct StreamCounts {
  static StreamCounts Of(const Collection& stream);
  void StoreIn(Collection& stream) const;

  uint64_t removed = 0;
  StreamId highest_deleted;  // by XDEL
  static auto Fields(auto& self) {
    return std::tie(self.removed, self.highest_deleted.ms,
                    self.highest_deleted.sequence);
  }
};

std::string EncodeWords(absl::Span<const std::string> words);
std::vector<absl::string_view> DecodeWords(absl::string_view data);

}  // namespace kv739::kv

#endif  // KV739_KV_COLLECTION_MEMBERS_H_
