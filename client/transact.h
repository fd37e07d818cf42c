// Read, compute, and commit if unchanged, until the commit succeeds.
#ifndef KV739_CLIENT_TRANSACT_H_
#define KV739_CLIENT_TRANSACT_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "client/background.h"
#include "client/client.h"
#include "kv/request/transaction.h"

namespace kv739::client {

// Gets the values of the keys and sets *steps. Any code but 0 ends the loop.
using Compute = absl::FunctionRef<Outcome(std::vector<kv::StepResult> values,
                                          std::vector<kv::Step>* steps)>;

// Blocks; see kv739_client_transact. *commit is the successful commit, and
// stays null if there were no steps.
Outcome Transact(Client* client, const std::vector<std::string>& keys,
                 Compute compute, Instant deadline,
                 std::shared_ptr<Operation>* commit);

}  // namespace kv739::client

#endif  // KV739_CLIENT_TRANSACT_H_
