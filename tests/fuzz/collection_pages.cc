// A collection whose root and pages are damaged: no operation may crash or
// hang.
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "kv/collection/elements.h"
#include "kv/collection/members.h"
#include "tests/fuzz/fuzz.h"

namespace kv739::fuzz {
namespace {

struct FuzzedPages final : kv::PageSource {
  const std::string* FindPage(const std::string& key) override {
    return &records[key];
  }
  std::map<std::string, std::string> records;
};

kv::Element FuzzedElement(kv::ValueType type, uint64_t n) {
  const std::string text = absl::StrCat(n, std::string(n % 5 * 8, 'x'));
  if (type == kv::ValueType::kStream) return {absl::StrCat(n + 1), "f", text};
  return {text, absl::StrCat(n % 9)};
}

}  // namespace

KV739_FUZZ_TARGET(collection_pages, 1000) {
  constexpr size_t kFuzzedPageBytes = 96;
  Input in(bytes);
  const auto type = static_cast<kv::ValueType>(2 + in.Below(5));
  FuzzedPages pages;
  kv::Collection whole(&pages, "k", type, 739, kFuzzedPageBytes);
  for (uint64_t n = 0; n < 30; ++n)
    kv::AddElement(whole, FuzzedElement(type, n));
  std::vector<kv::Step> records = {{kv::Action::kPut, "k", whole.EncodeRoot()}};
  whole.AppendPageWrites(&records);
  for (uint64_t left = in.Below(6); left > 0; --left) {
    std::string& value = records[in.Below(records.size())].value;
    const size_t at = in.Below(value.size() + 1);
    value.replace(at, in.Below(3), in.Below(3),
                  static_cast<char>(in.Below(256)));
  }
  if (in.Below(8) == 0) {
    records[in.Below(records.size())].value = std::string(in.rest());
  }
  for (kv::Step& record : records) pages.records[record.key] = record.value;

  kv::Collection all(&pages, "k", type, 739, kFuzzedPageBytes);
  all.Load(pages.records["k"]);
  const bool is_sorted = type == kv::ValueType::kSortedSet;
  const auto tree =
      is_sorted ? kv::Collection::kByScore : kv::Collection::kMain;
  kv::ReadElements(all, {.tree = tree, .reverse = in.Bool()}, 1 << 20);
  for (int step = 0; step < 8; ++step) {
    const kv::Element element = FuzzedElement(type, in.Below(60));
    if (in.Bool()) {
      kv::AddElement(all, element);
    } else if (is_sorted) {
      kv::EraseScored(all, element[0]);
    } else if (all.size() > 0) {
      all.Erase(tree, in.Below(60) % all.size());
    }
  }
  records.clear();
  all.AppendPageWrites(&records);
  for (const kv::Step& write : records) {
    KV739_FUZZ_CHECK(
        kv::RootOfPage(write.key).has_value() || !all.fault().empty(),
        "a write outside the collection");
  }
}

}  // namespace kv739::fuzz
