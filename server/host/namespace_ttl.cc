#include "server/host/namespace_ttl.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "kv/request/transaction.h"

namespace kv739::server {
namespace {

absl::Status ApplyTtlToStep(const kv::Namespaces& namespaces, kv::Step* step) {
  const kv::Namespace* const found = kv::FindByPrefix(namespaces, step->key);
  if (found == nullptr || found->DefaultTtl() == 0) return absl::OkStatus();
  kv::Options& options = step->options;
  if (step->row().needs_disk_space && !options.Has(kv::Option::kTtl)) {
    options.Set(kv::Option::kTtl, found->DefaultTtl());
  }
  const kv::Millis max = found->max_ttl_ms;
  if (max == 0 || (options.Get(kv::Option::kTtl) <= max &&
                   !options.Has(kv::Option::kPersist))) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "keys of namespace ", found->name, " must expire within ",
      absl::FormatDuration(absl::Milliseconds(static_cast<int64_t>(max))),
      "; give a time to live of at most that"));
}

}  // namespace

absl::Status ApplyNamespaceTtl(const kv::Namespaces& namespaces,
                               kv::Request* write) {
  if (write->HasKey()) return ApplyTtlToStep(namespaces, write);
  kv::Transaction transaction = *kv::DecodeTransaction(write->value);
  absl::Status status;
  for (std::vector<kv::Step>& steps : transaction.branches) {
    for (kv::Step& step : steps)
      status.Update(ApplyTtlToStep(namespaces, &step));
  }
  write->value.clear();
  kv::AppendTransaction(transaction, &write->value);
  return status;
}

}  // namespace kv739::server
