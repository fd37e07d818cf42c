#include "client/backup/files/manifest.h"

#include <algorithm>
#include <array>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "kv/request/cut_run.h"

namespace kv739::backup {
namespace {

// By FileName::Kind.
constexpr std::array<absl::string_view, 5> kExtensions = {
    "point", "manifest", "base", "events", "notice"};
constexpr char kChainDateFormat[] = "%E4Y%m%dt%H%M%Sz";

std::string FormatUtc(absl::string_view format, uint64_t unix_ms) {
  return absl::FormatTime(format,
                          absl::FromUnixMillis(static_cast<int64_t>(unix_ms)),
                          absl::UTCTimeZone());
}

template <typename Pick>
std::vector<uint64_t> ForEachSlot(const Cut& cut, Pick pick) {
  std::vector<uint64_t> values(kv::kSlotCount);
  for (const auto& [id, group] : cut.groups) {
    for (const kv::SlotRun& run : group.served) {
      const uint64_t end =
          std::min<uint64_t>(uint64_t{run.first} + run.count, kv::kSlotCount);
      for (uint64_t slot = run.first; slot < end; ++slot) {
        values[slot] = pick(group, run);
      }
    }
  }
  return values;
}

}  // namespace

bool Cut::CoversAllSlots() const { return kv::CoversAllSlots(groups); }

std::vector<kv::Version> Cut::SlotSerials() const {
  return ForEachSlot(*this, [](const kv::GroupCut& group, const kv::SlotRun&) {
    return group.serial;
  });
}

std::vector<kv::Millis> Cut::SlotClocks() const {
  return ForEachSlot(*this, [](const kv::GroupCut&, const kv::SlotRun& run) {
    return run.clock;
  });
}

kv::Version Cut::HighestSerial() const {
  kv::Version highest = 0;
  for (const auto& [id, group] : groups) {
    highest = std::max(highest, group.serial);
  }
  return highest;
}

bool Cut::restoring() const {
  return std::any_of(groups.begin(), groups.end(),
                     [](const auto& group) { return group.second.restoring; });
}

std::string FileName::ToString() const {
  std::string name =
      absl::StrFormat("%s/%012u-%013u-%08x", chain, number, unix_ms, run);
  if (kind == Kind::kBase || kind == Kind::kEvents) {
    absl::StrAppendFormat(&name, "-%04u", part);
  }
  absl::StrAppend(&name, ".", kExtensions[static_cast<size_t>(kind)]);
  return name;
}

std::optional<FileName> FileName::Parse(absl::string_view name) {
  const size_t slash = name.find('/');
  const size_t dot = name.find('.');
  if (dot == name.npos || slash > dot || !ChainDate(name.substr(0, slash))) {
    return std::nullopt;
  }
  const auto extension =
      std::find(kExtensions.begin(), kExtensions.end(), name.substr(dot + 1));
  const std::vector<absl::string_view> fields = absl::StrSplit(
      name.substr(slash + 1, dot - slash - 1), absl::MaxSplits('-', 3));
  FileName out;
  if (extension == kExtensions.end() || fields.size() < 3 ||
      !absl::SimpleAtoi(fields[0], &out.number) ||
      !absl::SimpleAtoi(fields[1], &out.unix_ms) ||
      !absl::SimpleHexAtoi(fields[2], &out.run) ||
      (fields.size() > 3 && !absl::SimpleAtoi(fields[3], &out.part))) {
    return std::nullopt;
  }
  out.chain = std::string(name.substr(0, slash));
  out.kind = static_cast<Kind>(extension - kExtensions.begin());
  if (out.ToString() != name) return std::nullopt;
  return out;
}

std::string NewChainName(uint64_t unix_ms, uint32_t random) {
  return absl::StrFormat("%s-%08x", FormatUtc(kChainDateFormat, unix_ms),
                         random);
}

std::optional<uint64_t> ChainDate(absl::string_view chain) {
  constexpr size_t kDateBytes = 16;
  constexpr size_t kNameBytes = kDateBytes + 9;
  absl::Time date;
  uint32_t random = 0;
  if (chain.size() != kNameBytes ||
      !absl::ParseTime(kChainDateFormat, chain.substr(0, kDateBytes), &date,
                       nullptr) ||
      date < absl::UnixEpoch() ||
      !absl::SimpleHexAtoi(chain.substr(kDateBytes + 1), &random)) {
    return std::nullopt;
  }
  const auto unix_ms = static_cast<uint64_t>(absl::ToUnixMillis(date));
  if (NewChainName(unix_ms, random) != chain) return std::nullopt;
  return unix_ms;
}

std::string FormatDate(uint64_t unix_ms) {
  return FormatUtc("%Y-%m-%dT%H:%M:%E3SZ", unix_ms);
}

}  // namespace kv739::backup
