// The file that `kv739 recover plan` writes and `kv739 recover apply` reads: a
// description, as text or JSON, and the encoded plan in base64. Only the
// encoded plan is applied, so a description that differs from it is rejected.
#ifndef KV739_CLIENT_COMMAND_RECOVER_PLAN_FILE_H_
#define KV739_CLIENT_COMMAND_RECOVER_PLAN_FILE_H_

#include <istream>
#include <string>

#include "absl/status/statusor.h"
#include "client/recovery/plan.h"

namespace kv739::command {

std::string FormatPlanFile(const recovery::Plan& plan, bool json);
// Takes both forms. Line ends, spacing and the layout of JSON may have changed.
absl::StatusOr<recovery::Plan> ReadPlanFile(std::istream& in);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_PLAN_FILE_H_
