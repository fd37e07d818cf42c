#include "tests/simulation/checks/sim_redis_keys.h"

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace kv739::world {
namespace {

std::string RespInteger(uint64_t number) {
  return absl::StrCat(":", number, "\r\n");
}

std::string RespString(const std::string& text) {
  return text.empty() ? "$-1\r\n"
                      : absl::StrCat("$", text.size(), "\r\n", text, "\r\n");
}

std::string IncrementText(std::string* text) {
  uint64_t number = 0;
  if (!text->empty() && !absl::SimpleAtoi(*text, &number)) return "-ERR\r\n";
  *text = absl::StrCat(++number);
  return RespInteger(number);
}

std::string RunOnHash(const std::vector<std::string>& command, RedisKey* key) {
  kv::HashFields& fields = key->fields;
  if (command[0] == "HGETALL") {
    std::string reply = absl::StrCat("*", 2 * fields.size(), "\r\n");
    for (const auto& [name, value] : fields) {
      absl::StrAppend(&reply, RespString(name), RespString(value));
    }
    return reply;
  }
  auto field = absl::c_find_if(
      fields, [&](const auto& one) { return one.first == command[2]; });
  const bool found = field != fields.end();
  if (command[0] == "HDEL") {
    if (found) fields.erase(field);
    if (fields.empty()) *key = {};
    return RespInteger(found);
  }
  if (!found) field = fields.emplace(field, command[2], "");
  if (command[0] == "HINCRBY") return IncrementText(&field->second);
  field->second = command[3];
  return RespInteger(!found);
}

}  // namespace

RedisKey RedisKey::Of(const ModelValue& value, kv::Millis new_ttl) {
  RedisKey key{.old_expiry = new_ttl == 0 ? value.expiry : 0,
               .new_ttl = new_ttl};
  if (value.type == kv::ValueType::kHash) {
    key.fields = kv::DecodeHash(value.bytes).value_or(kv::HashFields());
  } else {
    key.text = value.bytes;
  }
  return key;
}

std::string RedisKey::Run(const std::vector<std::string>& command) {
  const std::string& name = command[0];
  const bool existed = exists();
  if (name == "DEL") {
    *this = {};
    return RespInteger(existed);
  }
  if (name == "PEXPIRE" || name == "PERSIST") {
    if (name == "PERSIST" ? old_expiry + new_ttl == 0 : !existed) {
      return RespInteger(0);
    }
    old_expiry = 0;
    new_ttl = name == "PERSIST" ? 0 : std::stoull(command[2]);
    return RespInteger(1);
  }
  if (name == "SET") {
    const std::string option = command.size() > 3 ? command[3] : "";
    if (option == "NX" && existed) return RespString("");
    if (option != "KEEPTTL") *this = {};
    if (option == "PX") new_ttl = std::stoull(command[4]);
    fields.clear();
    text = command[2];
    return "+OK\r\n";
  }
  if (name[0] == 'H' ? !text.empty() : !fields.empty()) return "-WRONGTYPE\r\n";
  if (name[0] == 'H') return RunOnHash(command, this);
  if (name == "GET") return RespString(text);
  if (name == "INCR") return IncrementText(&text);
  return RespInteger(text.append(command[2]).size());
}

}  // namespace kv739::world
