#include "client/command/report/namespace_table.h"

#include <algorithm>
#include <cmath>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/time.h"
#include "client/command/report/table.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

constexpr double kNearlyFullShare = 0.9;

// "~12 of 1000"
std::string UseOfQuota(const admin::NamespaceView& view, uint64_t used,
                       uint64_t quota, std::string (*format)(uint64_t)) {
  return absl::StrCat(view.usage && !view.IsCounted() ? "~" : "",
                      view.usage ? format(used) : "-", quota == 0 ? "" : " of ",
                      quota == 0 ? "" : format(quota));
}

std::string NamespaceTtlCell(uint64_t ms) {
  constexpr uint64_t kDayMs = 86'400'000;
  if (ms == 0) return "";
  if (ms % kDayMs == 0) return absl::StrCat(ms / kDayMs, "d");
  return absl::FormatDuration(absl::Milliseconds(static_cast<int64_t>(ms)));
}

std::vector<std::string> NamespaceCells(const admin::NamespaceView& view) {
  const v1::Namespace& settings = view.settings;
  const v1::NamespaceUsage usage = view.usage.value_or(v1::NamespaceUsage());
  const std::optional<double> share = view.UsedShare();
  return {
      settings.name(),
      settings.prefix().empty() ? "-" : settings.prefix(),
      UseOfQuota(view, usage.keys(), settings.max_keys(),
                 [](uint64_t keys) { return absl::StrCat(keys); }),
      UseOfQuota(
          view, usage.bytes(), settings.max_bytes(),
          [](uint64_t bytes) { return Bytes(static_cast<double>(bytes)); }),
      share ? absl::StrFormat("%.0f%%", std::floor(*share * 100 + 1e-9)) : "",
      settings.max_keys_per_second() == 0
          ? ""
          : absl::StrCat(settings.max_keys_per_second()),
      settings.max_bytes_per_second() == 0
          ? ""
          : Bytes(static_cast<double>(settings.max_bytes_per_second())),
      NamespaceTtlCell(settings.ttl_ms()),
      NamespaceTtlCell(settings.max_ttl_ms()),
      settings.sorted() ? view.IndexState() : "",
      settings.full() ? "full" : "ok"};
}

}  // namespace

std::string NamespaceTable(std::vector<admin::NamespaceView> all, size_t most,
                           bool use_color) {
  const size_t left_out = all.size() - std::min(all.size(), most);
  if (left_out > 0) {
    std::stable_sort(all.begin(), all.end(), [](const auto& a, const auto& b) {
      return a.UsedShare() > b.UsedShare();
    });
    all.resize(most);
  }
  constexpr auto kLeft = Table::Align::kLeft;
  constexpr auto kRight = Table::Align::kRight;
  Table table({{"NAMESPACE"},
               {"PREFIX"},
               {"KEYS", kRight},
               {"SIZE", kRight},
               {"USED", kRight, /*optional=*/true},
               {"MAX KEYS/S", kRight, /*optional=*/true},
               {"MAX BYTES/S", kRight, /*optional=*/true},
               {"TTL", kRight, /*optional=*/true},
               {"MAX TTL", kRight, /*optional=*/true},
               {"INDEX", kLeft, /*optional=*/true},
               {"STATE"}});
  for (const admin::NamespaceView& view : all) {
    const bool nearly_full = view.UsedShare() >= kNearlyFullShare;
    table.Add(NamespaceCells(view), view.settings.full() ? Color::kRed
                                    : nearly_full        ? Color::kYellow
                                                         : Color::kNone);
  }
  std::string text = table.Format(use_color);
  if (left_out > 0) {
    absl::StrAppend(&text, Count(left_out, "more namespace"),
                    " not shown (`kv739 namespace list` shows all)\n");
  }
  return text;
}

}  // namespace kv739::command
