// The adapter of kv739.hpp in interfaces.py, whose class Program describes the
// arguments and the output. An error ends it with an uncaught exception.
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/kv739.hpp"

namespace {

using kv739::Operation;

// `item` is an Answer, an Entry or a WatchEvent.
template <class Item>
void Print(const Item& item, std::string_view key = "",
           std::string_view type = "") {
  std::cout << R"({"type":")" << type << R"(","key":")" << key << "\",";
  if (const std::optional<std::string_view> value = item.value) {
    std::cout << R"("value":{"hex":")";
    for (const unsigned char byte : *value) std::printf("%02x", byte);
    std::cout << "\"},";
  }
  std::cout << R"("version":)" << item.version << R"(,"ttl_ms":)"
            << (item.ttl ? item.ttl->count() : 0) << R"(,"expiry":)"
            << item.expiry << R"(,"hash":)" << item.is_hash << "}" << std::endl;
}

void PrintDeleted(std::uint64_t count) {
  std::cout << R"({"deleted":)" << count << "}\n";
}

Operation OperationOf(std::string_view op, std::string_view key,
                      std::string_view value) {
  if (op == "get") return Operation::Get(key);
  if (op == "put") return Operation::Put(key, value);
  if (op == "append") return Operation::Append(key, value);
  return Operation::Delete(key);
}

std::string_view NameOf(kv739::WatchEvent::Type type) {
  if (type == kv739::WatchEvent::Type::kPut) return "put";
  if (type == kv739::WatchEvent::Type::kTouched) return "touched";
  return type == kv739::WatchEvent::Type::kSynced ? "synced" : "other";
}

}  // namespace

int main(int argc, char** argv) {
  if (argc < 3) return 2;
  const std::string call = argv[1];
  const std::vector<std::string> words(argv + 2, argv + argc);
  kv739::Options options;
  options.timeout = options.connect_timeout = std::chrono::minutes(1);
  kv739::Client client("", options);
  if (std::string(argv[argc - 2]) == "--view")
    client = client.AttachView(std::stoull(words.back()));
  if (call == "view") {
    kv739::Client view = client.OpenView().value();
    std::cout << view.ViewToken() << std::endl;
    std::cin.get();
  } else if (call == "get") {
    Print(client.Read(words[0]));
  } else if (call == "txn") {
    kv739::Transaction txn;
    for (const std::string& key : words) txn.Then(Operation::Get(key));
    for (const kv739::Answer& step : client.Commit(txn).answers) Print(step);
  } else if (call == "scan") {
    for (const kv739::Entry& entry : client.Scan(words[0]))
      Print(entry, entry.key);
  } else if (call == "range") {
    for (const kv739::Entry& entry : client.Range({words[0], words[1]}))
      Print(entry, entry.key);
  } else if (call == "watch") {
    for (kv739::Watch watch(client, words[0], {.list = true});;) {
      const kv739::WatchEvent event = watch.Next();
      Print(event, event.key, NameOf(event.type));
    }
  } else if (call == "delete_range") {
    PrintDeleted(client.DeleteRange({words[0], words[1]}));
  } else if (call == "delete_prefix") {
    PrintDeleted(client.DeleteRange(kv739::KeyRange::Prefix(words[0])));
  } else if (call == "batch") {
    std::vector<Operation> operations;
    for (std::size_t i = 0; i < words.size(); i += 3)
      operations.push_back(OperationOf(words[i], words[i + 1], words[i + 2]));
    for (const auto& result : client.Batch(operations)) Print(result.value());
  } else if (call == "update") {
    client.Transact(words, [&](const auto& read, kv739::Transaction& txn) {
      for (const kv739::Answer& answer : read) Print(answer);
      std::string value;
      std::cin >> value;
      txn.Then(Operation::Put(words[0], value));
    });
  }
}
