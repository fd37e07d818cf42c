// Makes a directory with a size limit look like a disk of that size.
#ifndef KV739_KV_STORE_SPACE_LIMIT_H_
#define KV739_KV_STORE_SPACE_LIMIT_H_

#include <sys/types.h>

#include <cstdint>
#include <string>

#include "kv/store/space_ledger.h"

namespace kv739::kv {

// Reports no more free space than `disk` does, and no more than the files below
// `directory` on `device` leave of `max_bytes`. 0 means no limit. Any thread.
SpaceLedger::Probe WithSpaceLimit(SpaceLedger::Probe disk,
                                  std::string directory, dev_t device,
                                  uint64_t max_bytes);

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_SPACE_LIMIT_H_
