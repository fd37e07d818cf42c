// The names of the admin library that the command uses throughout.
#ifndef KV739_CLIENT_COMMAND_BASE_ADMIN_NAMES_H_
#define KV739_CLIENT_COMMAND_BASE_ADMIN_NAMES_H_

#include "client/admin/report/status_model.h"
#include "client/admin/steady_time.h"
#include "kv/text/text.h"
#include "kv/text/value_json.h"

namespace kv739::command {

using admin::ClusterAnswers;
using admin::ClusterClient;
using admin::ClusterView;
using admin::GroupView;
using admin::kPerServer;
using admin::MemberView;
using admin::MoveView;
using admin::Outage;
using admin::ServerAnswer;
using admin::ServerView;
using admin::SteadyNow;
using admin::Verdict;

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BASE_ADMIN_NAMES_H_
