#include "kv/collection/members.h"

#include <array>
#include <bit>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "kv/base/checksum.h"
#include "kv/base/coding.h"

namespace kv739::kv {
namespace {

constexpr size_t kNumberBytes = 8;
constexpr size_t kMemberStartBytes = 56;  // in an order by score
constexpr int kBitsBelowCursor = 11;
constexpr uint64_t kSignBit = uint64_t{1} << 63;

std::string OrderOfNumber(uint64_t number) {
  std::string order;
  AppendBigEndian64(&order, number);
  return order;
}

uint64_t NumberOfOrder(absl::string_view order) {
  uint64_t number = 0;
  Reader(order).BigEndian64(&number);
  return number;
}

// Sorts as the scores do. Both zeros are the same.
uint64_t SortableScore(double score) {
  const auto bits = std::bit_cast<uint64_t>(score == 0 ? 0.0 : score);
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

std::string OrderByScore(double score, absl::string_view member) {
  return absl::StrCat(OrderOfNumber(SortableScore(score)),
                      member.substr(0, kMemberStartBytes));
}

struct MemberPlace {
  std::string order;
  uint64_t rank = 0;  // where it is, or belongs
  std::optional<std::string> value;
};

MemberPlace PlaceOfMember(Collection& all, absl::string_view member) {
  MemberPlace place{OrderOfNumber(ChecksumOf(member, all.seed()))};
  AppendVarint(&place.order, member.size());
  uint64_t end = 0;
  std::tie(place.rank, end) = all.EqualRange(Collection::kMain, place.order);
  for (; place.rank < end; ++place.rank) {
    bool is_other = false;  // with the same hash; not set if a page is missing
    all.Visit({.first = place.rank, .count = 1},
              [&](absl::string_view order, absl::string_view data) {
                if (order != place.order) return false;
                is_other = !absl::ConsumePrefix(&data, member);
                if (!is_other) place.value = std::string(data);
                return false;
              });
    if (!is_other) break;
  }
  return place;
}

void PutAtPlace(Collection& all, const MemberPlace& place,
                absl::string_view member, absl::string_view value) {
  if (!place.value) {
    all.Insert(Collection::kMain, place.rank, place.order,
               absl::StrCat(member, value));
  } else if (*place.value != value) {
    all.Replace(place.rank, absl::StrCat(member, value));
  }
}

}  // namespace

std::optional<std::string> FindMember(Collection& all,
                                      absl::string_view member) {
  return PlaceOfMember(all, member).value;
}

bool PutMember(Collection& all, absl::string_view member,
               absl::string_view value) {
  const MemberPlace place = PlaceOfMember(all, member);
  PutAtPlace(all, place, member, value);
  return !place.value;
}

bool EraseMember(Collection& all, absl::string_view member) {
  const MemberPlace place = PlaceOfMember(all, member);
  if (place.value) all.Erase(Collection::kMain, place.rank);
  return place.value.has_value();
}

void VisitMembers(Collection& all, Collection::Span span, MemberVisitor visit) {
  all.Visit(span, [visit](absl::string_view order, absl::string_view data) {
    uint64_t size = 0;
    Reader(absl::ClippedSubstr(order, kNumberBytes)).Varint(&size);
    return visit(data.substr(0, size), absl::ClippedSubstr(data, size));
  });
}

uint64_t ScanMembers(Collection& all, uint64_t cursor, uint64_t count,
                     MemberVisitor visit) {
  const uint64_t first = all.LowerBound(
      Collection::kMain, OrderOfNumber(cursor << kBitsBelowCursor));
  uint64_t next = first;
  VisitMembers(all, {.first = first, .count = count},
               [&](absl::string_view member, absl::string_view value) {
                 ++next;
                 return visit(member, value);
               });
  return NumberOfOrder(all.OrderAt(next)) >> kBitsBelowCursor;
}

double ScoreOfValue(absl::string_view value) {
  const uint64_t bits = NumberOfOrder(value);
  return std::bit_cast<double>((bits & kSignBit) != 0 ? bits ^ kSignBit
                                                      : ~bits);
}

std::string ValueOfScore(double score) {
  return OrderOfNumber(SortableScore(score));
}

std::optional<double> FindScore(Collection& all, absl::string_view member) {
  const std::optional<std::string> value = FindMember(all, member);
  return value ? std::optional(ScoreOfValue(*value)) : std::nullopt;
}

void PutScore(Collection& all, absl::string_view member, double score) {
  const MemberPlace place = PlaceOfMember(all, member);
  const std::string value = ValueOfScore(score);
  if (place.value == value) return;
  if (place.value) {
    all.Erase(Collection::kByScore,
              RankOfScored(all, ScoreOfValue(*place.value), member));
  }
  all.Insert(Collection::kByScore, RankOfScored(all, score, member),
             OrderByScore(score, member),
             std::string(absl::ClippedSubstr(member, kMemberStartBytes)));
  PutAtPlace(all, place, member, value);
}

bool EraseScored(Collection& all, absl::string_view member) {
  const MemberPlace place = PlaceOfMember(all, member);
  if (!place.value) return false;
  all.Erase(Collection::kByScore,
            RankOfScored(all, ScoreOfValue(*place.value), member));
  all.Erase(Collection::kMain, place.rank);
  return true;
}

uint64_t RankOfScore(Collection& all, double score, bool upper) {
  return all.LowerBound(Collection::kByScore,
                        OrderOfNumber(SortableScore(score) + (upper ? 1 : 0)));
}

uint64_t RankOfScored(Collection& all, double score, absl::string_view member,
                      bool upper) {
  const std::string order = OrderByScore(score, member);
  const absl::string_view rest = absl::ClippedSubstr(member, kMemberStartBytes);
  auto [low, high] = all.EqualRange(Collection::kByScore, order);
  while (low < high) {
    const uint64_t middle = low + (high - low) / 2;
    const std::string other = all.DataAt(middle, Collection::kByScore);
    if (upper ? other <= rest : other < rest) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

void VisitByScore(Collection& all, Collection::Span span, ScoreVisitor visit) {
  span.tree = Collection::kByScore;
  all.Visit(span, [visit](absl::string_view order, absl::string_view rest) {
    return visit(absl::StrCat(absl::ClippedSubstr(order, kNumberBytes), rest),
                 ScoreOfValue(order));
  });
}

std::string FormatScore(double score) {
  std::array<char, 32> text{};
  std::snprintf(text.data(), text.size(), "%.17g", score);
  return text.data();
}

std::optional<double> ParseScore(absl::string_view text) {
  if (text.empty() || absl::ascii_isspace(text[0])) return std::nullopt;
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const double score = std::strtod(terminated.c_str(), &end);
  if (end != terminated.c_str() + terminated.size() || std::isnan(score) ||
      (errno == ERANGE && (std::isinf(score) || score == 0))) {
    return std::nullopt;
  }
  return score;
}

StreamId StreamId::OfOrder(absl::string_view order) {
  return {NumberOfOrder(order),
          NumberOfOrder(absl::ClippedSubstr(order, kNumberBytes))};
}

std::optional<StreamId> StreamId::Parse(absl::string_view text,
                                        uint64_t if_no_sequence) {
  const auto read = [](absl::string_view digits, uint64_t* number) {
    const auto parsed = std::from_chars(digits.begin(), digits.end(), *number);
    return parsed.ec == std::errc() && parsed.ptr == digits.end();
  };
  StreamId id{.sequence = if_no_sequence};
  const size_t dash = text.find('-');
  const bool valid =
      read(text.substr(0, dash), &id.ms) &&
      (dash == text.npos || read(text.substr(dash + 1), &id.sequence));
  return valid ? std::optional(id) : std::nullopt;
}

std::string StreamId::Order() const {
  return OrderOfNumber(ms) + OrderOfNumber(sequence);
}

std::string StreamId::ToString() const {
  return absl::StrCat(ms, "-", sequence);
}

StreamCounts StreamCounts::Of(const Collection& stream) {
  return DecodeFields<StreamCounts>(stream.counts()).value_or(StreamCounts());
}

void StreamCounts::StoreIn(Collection& stream) const {
  stream.set_counts(EncodeFields(*this));
}

std::string EncodeWords(absl::Span<const std::string> words) {
  std::string data;
  for (const std::string& word : words) AppendBytes(&data, word);
  return data;
}

std::vector<absl::string_view> DecodeWords(absl::string_view data) {
  std::vector<absl::string_view> words;
  Reader in(data);
  for (absl::string_view word; in.Bytes(&word);) words.push_back(word);
  return words;
}

}  // namespace kv739::kv
