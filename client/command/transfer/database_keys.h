// Tells whether a file has keys of Redis's databases under the short prefix of
// an older cluster. One in 4,400 random binary keys begins like these, but then
// sixteen times as many begin just above them.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_
#define KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace kv739::command::transfer {

class DatabaseKeys {
 public:
  void Add(absl::string_view key);

  bool has_short_databases() const;
  bool has_short_scripts() const { return !has_long_ && has_scripts_; }

 private:
  struct Counts {
    uint64_t keys = 0;
    uint64_t printable = 0;  // after the first two bytes
  };

  Counts within_;
  Counts above_;
  bool has_scripts_ = false;
  bool has_long_ = false;
};

// Gives a key with the long prefix the short one.
void ShortenDatabasePrefix(std::string* key);

}  // namespace kv739::command::transfer

#endif  // KV739_CLIENT_COMMAND_TRANSFER_DATABASE_KEYS_H_
