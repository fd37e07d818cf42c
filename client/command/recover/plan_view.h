// The plan of a recovery, for people and for programs. The output depends only
// on the encoded part of the plan, because plan_file.h compares files with it.
#ifndef KV739_CLIENT_COMMAND_RECOVER_PLAN_VIEW_H_
#define KV739_CLIENT_COMMAND_RECOVER_PLAN_VIEW_H_

#include <nlohmann/json.hpp>
#include <string>

#include "client/recovery/plan.h"

namespace kv739::command {

std::string RecoveryPlanText(const recovery::Plan& plan);
nlohmann::ordered_json RecoveryPlanJson(const recovery::Plan& plan);
// "the plan may lose acknowledged writes of group 0"
std::string SummarizeLosses(const recovery::Plan& plan);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_RECOVER_PLAN_VIEW_H_
