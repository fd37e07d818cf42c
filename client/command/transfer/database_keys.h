// Tells whether a file has keys of Redis's databases under the short prefix of
// an older cluster. An export says so: a newer cluster marks the keys that only
// look like these. In other files, printable names tell them from binary keys,
// of which sixteen times as many begin just above them.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_
#define KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_

#include <cstdint>
#include <string>

#include "client/command/transfer/record.h"

namespace kv739::command::transfer {

class DatabaseKeys {
 public:
  void Add(const Record& record);

  // No further record can change has_short_databases() then.
  bool is_older_export() const { return !has_long_ && has_exported_; }
  bool has_short_databases() const;
  bool has_short_scripts() const { return !has_long_ && has_scripts_; }

 private:
  // Keys that are printable after the first two bytes.
  uint64_t within_ = 0;
  uint64_t above_ = 0;
  bool has_exported_ = false;
  bool has_scripts_ = false;
  bool has_long_ = false;
};

// Gives a key with the long prefix the short one.
void ShortenDatabasePrefix(std::string* key);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_
