// The result of `kv739 recover apply`, for people and for programs.
#ifndef KV739_CLIENT_COMMAND_RECOVER_REPORT_VIEW_H_
#define KV739_CLIENT_COMMAND_RECOVER_REPORT_VIEW_H_

#include <nlohmann/json.hpp>
#include <string>

#include "client/recovery/apply.h"
#include "client/recovery/plan.h"

namespace kv739::command {

// Empty if no transaction is known to be half done.
std::string HalfDoneText(const recovery::Report& report);
// Of a recovery that has finished, without HalfDoneText().
std::string RecoveryReportText(const recovery::Plan& plan,
                               const recovery::Report& report);
nlohmann::ordered_json RecoveryReportJson(const recovery::Plan& plan,
                                          const recovery::Report& report,
                                          bool finished);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_REPORT_VIEW_H_
