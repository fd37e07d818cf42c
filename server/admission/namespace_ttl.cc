#include "server/admission/namespace_ttl.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "kv/request/request_keys.h"

namespace kv739::server {
namespace {

absl::Status ApplyTtlToStep(const kv::Namespace& found, kv::Step* step) {
  kv::Options& options = step->options;
  if (step->row().needs_disk_space && !options.Has(kv::Option::kTtl)) {
    options.Set(kv::Option::kTtl, found.DefaultTtl());
  }
  const kv::Millis max = found.max_ttl_ms;
  if (max == 0 || (options.Get(kv::Option::kTtl) <= max &&
                   !options.Has(kv::Option::kPersist))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "keys of namespace ", found.name, " must expire within ",
      absl::FormatDuration(absl::Milliseconds(static_cast<int64_t>(max))),
      "; give a time to live of at most that"));
}

}  // namespace

absl::Status ApplyNamespaceTtl(const kv::Namespaces& namespaces,
                               kv::Request* write) {
  const auto namespace_of = [&](const kv::Step& step) -> const kv::Namespace* {
    if (kv::IsPageKey(step.key)) return nullptr;  // it goes with its root
    const kv::Namespace* const found = kv::FindByPrefix(namespaces, step.key);
    return found != nullptr && found->DefaultTtl() != 0 ? found : nullptr;
  };
  absl::Status status;
  if (!kv::AnyStep(*write, namespace_of)) return status;
  kv::ChangeEachKey(write, [&](std::string* /*key*/, kv::Step* step) {
    if (const kv::Namespace* found = step ? namespace_of(*step) : nullptr) {
      status.Update(ApplyTtlToStep(*found, step));
    }
  });
  return status;
}

}  // namespace kv739::server
