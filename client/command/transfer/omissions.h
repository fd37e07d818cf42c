// Counts the keys of etcd or Redis that an import leaves out by design.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_OMISSIONS_H_
#define KV739_CLIENT_COMMAND_TRANSFER_OMISSIONS_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "client/command/transfer/record.h"

namespace kv739::command::transfer {

struct Omissions {
  struct Keys {
    uint64_t count = 0;
    std::vector<std::string> examples;  // excerpts of the first few
    std::string first_problem;          // if kv739 has their type

    bool operator==(const Keys&) const = default;
  };

  void Add(const Record& record);
  uint64_t total() const;
  // One line for each reason.
  std::vector<std::string> Describe() const;
  bool operator==(const Omissions&) const = default;

  Keys leased;
  std::map<std::string, Keys> other_types;  // by the name of the type
  uint64_t vanished = 0;
};

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_OMISSIONS_H_
