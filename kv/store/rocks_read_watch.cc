#include "kv/store/rocks_read_watch.h"

#include <cstring>

#include "absl/strings/str_cat.h"

namespace kv739::kv {

void ReadWatch::OnRead(const char* file, uint64_t offset) {
  std::strncpy(thread_.file, file, kMaxName - 1);
  thread_.offset = offset;
}

absl::Status ReadWatch::Error() {
  return absl::DataLossError(
      absl::StrCat("a block cannot be read or fails its checksum in ",
                   thread_.file, ", last read at offset ", thread_.offset));
}

}  // namespace kv739::kv
