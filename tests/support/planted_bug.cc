// Enables the bug that KV739_PLANTED_BUG names. Only test programs link this
// file, so no environment can enable a bug in kv739d, kv739 or lib739kv.
#include <cstdlib>

#include "raft/planted.h"

#ifdef KV739_PLANTED_BUGS
namespace {

[[gnu::constructor]] void EnablePlantedBug() {
  kv739::planted_bug = std::getenv("KV739_PLANTED_BUG");
}

}  // namespace
#endif
