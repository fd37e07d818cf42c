#include "server/redis/workspace/value.h"

#include "absl/algorithm/container.h"

namespace kv739::redis {

std::optional<absl::string_view> Hash::FindStored(
    absl::string_view field) const {
  const auto field_at = [this](uint32_t offset) {
    return kv::HashFieldAt(stored_, offset);
  };
  if (index_.empty()) {
    size_t offset = kv::kHashHeaderBytes;
    kv::VisitHash(stored_, [&](auto /*field*/, absl::string_view value) {
      index_.push_back(static_cast<uint32_t>(offset));
      offset = value.end() - stored_.data();
    });
    absl::c_stable_sort(index_, [&](uint32_t left, uint32_t right) {
      return field_at(left).first < field_at(right).first;
    });
  }
  const auto found = absl::c_partition_point(
      index_, [&](uint32_t offset) { return field_at(offset).first < field; });
  if (found == index_.end()) return std::nullopt;
  const auto [name, value] = field_at(*found);
  return name == field ? std::optional(value) : std::nullopt;
}

std::optional<absl::string_view> Hash::Find(absl::string_view field) const {
  const auto change = changes_.find(field);
  if (change == changes_.end()) return FindStored(field);
  return change->second.value;
}

bool Hash::Set(const std::string& field, std::string value) {
  const std::optional<absl::string_view> old = Find(field);
  bytes_ += kv::HashFieldBytes(field.size(), value.size());
  if (old) bytes_ -= kv::HashFieldBytes(field.size(), old->size());
  Change& change = changes_[field];
  change.value = std::move(value);
  if (old) return false;
  change.position = added_.size();
  added_.push_back(field);
  ++size_;
  return true;
}

bool Hash::Erase(absl::string_view field) {
  const std::optional<absl::string_view> old = Find(field);
  if (!old) return false;
  bytes_ -= kv::HashFieldBytes(field.size(), old->size());
  --size_;
  changes_[field] = {};
  return true;
}

void Hash::ForEach(kv::HashFieldVisitor visit) const {
  kv::VisitHash(stored_, [&](absl::string_view field, absl::string_view value) {
    const auto change = changes_.find(field);
    if (change == changes_.end()) return visit(field, value);
    const auto& [changed, position] = change->second;
    if (changed && !position) visit(field, *changed);
  });
  for (size_t n = 0; n < added_.size(); ++n) {
    const auto& [value, position] = changes_.at(added_[n]);
    if (position == n) visit(added_[n], *value);
  }
}

Value Value::Decode(std::string stored, kv::ValueType type) {
  if (kv::IsCollection(type)) return {std::move(stored), {}, type};
  if (type != kv::ValueType::kHash || !kv::IsEncodedHash(stored)) {
    return {std::move(stored)};
  }
  size_t size = 0;
  kv::VisitHash(stored, [&size](auto /*field*/, auto /*value*/) { ++size; });
  return {"", Hash(std::move(stored), size), type};
}

std::string Value::Encode() const {
  if (!hash) return string;
  std::string encoded = kv::EncodeHash({});
  encoded.reserve(hash->bytes());
  hash->ForEach([&encoded](absl::string_view field, absl::string_view value) {
    kv::AppendHashField(&encoded, field, value);
  });
  return encoded;
}

}  // namespace kv739::redis
