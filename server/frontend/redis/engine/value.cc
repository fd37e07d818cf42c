#include "server/frontend/redis/engine/value.h"

namespace kv739::redis {

const std::string* Hash::Find(absl::string_view field) const {
  const auto found = positions_.find(field);
  return found == positions_.end() ? nullptr : &fields_[found->second]->second;
}

bool Hash::Set(const std::string& field, std::string value) {
  const auto [position, added] = positions_.try_emplace(field, fields_.size());
  bytes_ += kv::HashFieldBytes(field.size(), value.size());
  if (added) {
    fields_.emplace_back(std::in_place, field, std::move(value));
    return true;
  }
  std::string& old = fields_[position->second]->second;
  bytes_ -= kv::HashFieldBytes(field.size(), old.size());
  old = std::move(value);
  return false;
}

bool Hash::Erase(absl::string_view field) {
  const auto found = positions_.find(field);
  if (found == positions_.end()) return false;
  auto& erased = fields_[found->second];
  bytes_ -= kv::HashFieldBytes(field.size(), erased->second.size());
  erased.reset();
  positions_.erase(found);
  return true;
}

Value Value::Decode(std::string stored, kv::ValueType type) {
  std::optional<kv::HashFields> fields;
  if (type == kv::ValueType::kHash) fields = kv::DecodeHash(stored);
  if (!fields) return {std::move(stored)};
  Hash hash;
  for (auto& [field, value] : *fields) hash.Set(field, std::move(value));
  return {"", std::move(hash)};
}

std::string Value::Encode() const {
  if (!hash) return string;
  kv::HashFields fields;
  fields.reserve(hash->size());
  hash->ForEach([&fields](const std::string& field, const std::string& value) {
    fields.emplace_back(field, value);
  });
  return kv::EncodeHash(fields);
}

}  // namespace kv739::redis
