#include "client/command/recover/verbs.h"

#include <cerrno>
#include <cstring>
#include <fstream>
#include <optional>

#include "absl/strings/str_cat.h"
#include "client/command/base/json_line.h"
#include "client/command/recover/grpc_environment.h"
#include "client/command/recover/plan_file.h"
#include "client/command/recover/plan_view.h"
#include "client/command/recover/report_view.h"
#include "client/command/recover/words.h"
#include "client/recovery/apply.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::command {
namespace {

// The message may quote a server.
absl::Status PrintableStatus(const absl::Status& status) {
  return absl::Status(status.code(), Escape(status.message()));
}

absl::StatusOr<recovery::Plan> LoadRecoveryPlan(const Context& context,
                                                const std::string& path) {
  if (path == "-") {
    if (!context.in_shell) return ReadPlanFile(context.io.in);
    return absl::InvalidArgumentError(
        "the shell reads its commands from there; name a file");
  }
  std::ifstream file(path, std::ios::binary);
  if (!file.is_open()) return absl::NotFoundError(std::strerror(errno));
  return ReadPlanFile(file);
}

// The plan has its own addresses, but must not reach past -c.
int CheckPlanCluster(const Context& context, const Survey& cluster,
                     const recovery::Plan& plan) {
  const uint64_t id = cluster.answers.map->cluster_id();
  if (id == plan.cluster_id) return kOk;
  return context.Fail(
      kNo, absl::StrCat("the plan is for cluster ", HexId(plan.cluster_id),
                        ", but this is cluster ", HexId(id),
                        "; check the plan file and -c"));
}

// Unless it was rejected, the change may be half done.
int FailRecovery(const Context& context, const std::string& what,
                 const absl::Status& status) {
  if (absl::IsFailedPrecondition(status) || absl::IsAborted(status) ||
      absl::IsInvalidArgument(status) || admin::IsDenial(status)) {
    return FailRequest(context, what, PrintableStatus(status));
  }
  return context.Fail(kUnknown,
                      absl::StrCat(what, ": ", Escape(status.message()),
                                   "; run the same command again to continue"));
}

int ApplyRecoveryPlan(Context& context, GrpcEnvironment* environment,
                      const recovery::Plan& plan,
                      const recovery::ApplyOptions& options) {
  // A later run may not find the half-done transactions again, so they are
  // printed at once, and as JSON also after a failure.
  std::optional<recovery::Report> early;
  environment->ShowReportsWith([&](const recovery::Report& report) {
    early = report;
    if (context.options.json) return;
    context.io.out << HalfDoneText(report) << std::flush;
  });
  const absl::StatusOr<recovery::Report> report =
      recovery::ApplyPlan(environment, plan, options);
  environment->ShowReportsWith(nullptr);
  environment->ClearProgress();
  if (context.options.json && (report.ok() || early)) {
    context.io.out << JsonLine(
        RecoveryReportJson(plan, report.ok() ? *report : *early, report.ok()));
  }
  if (!report.ok()) {
    return FailRecovery(context, "cannot complete the recovery",
                        report.status());
  }
  context.changed = true;
  if (!context.options.json) {
    context.io.out << (early ? "" : HalfDoneText(*report))
                   << RecoveryReportText(plan, *report);
  }
  return report->lost_slots.empty() ? kOk : kDegraded;
}

}  // namespace

int RecoverPlan(Context& context, const RecoverArguments& arguments) {
  for (const std::string& name : arguments.lost) {
    const absl::Status valid = kv::Address::Parse(name).status();
    if (!valid.ok()) return context.FailUsage(PrintableStatus(valid));
  }
  GrpcEnvironment environment(context);
  if (const int code = environment.Connect()) return code;
  std::vector<std::string> lost;
  lost.reserve(arguments.lost.size());
  for (const std::string& name : arguments.lost) {
    lost.push_back(environment.cluster().client->MappedName(name));
  }
  const absl::StatusOr<recovery::Plan> plan =
      recovery::MakePlan(&environment, environment.RespondingServers(), lost);
  environment.ClearProgress();
  if (!plan.ok()) {
    return FailRequest(context, "cannot plan a recovery",
                       PrintableStatus(plan.status()));
  }
  context.io.out << FormatPlanFile(*plan, context.options.json) << std::flush;
  if (plan->resumes) {
    context.io.err << "this plan's recovery has begun; apply it to finish\n";
  } else if (!context.options.json) {
    context.io.err << "nothing was changed; " << SummarizeLosses(*plan) << "\n";
  }
  return kOk;
}

int RecoverApply(Context& context, const RecoverArguments& arguments) {
  const absl::StatusOr<recovery::Plan> plan =
      LoadRecoveryPlan(context, arguments.file);
  if (!plan.ok()) {
    return context.Fail(
        kUsage, absl::StrCat(arguments.file == "-" ? "standard input"
                                                   : Escape(arguments.file),
                             ": ", plan.status().message()));
  }
  if (!arguments.accept_data_loss) {
    return context.Fail(kUsage,
                        absl::StrCat(SummarizeLosses(*plan),
                                     "; read it, and add --accept-data-loss"));
  }
  GrpcEnvironment environment(context);
  if (const int code = environment.Connect()) return code;
  if (const int code =
          CheckPlanCluster(context, environment.cluster(), *plan)) {
    return code;
  }
  recovery::ApplyOptions options;
  options.version_floor = arguments.version_floor;
  if (context.options.timeout_ms > 0) {
    options.step_timeout_ms = context.options.timeout_ms;
  }
  return ApplyRecoveryPlan(context, &environment, *plan, options);
}

int RecoverOpen(Context& context, const RecoverArguments& arguments) {
  GrpcEnvironment environment(context);
  if (const int code = environment.Connect()) return code;
  const std::vector<std::string> servers = environment.RespondingServers();
  const absl::StatusOr<std::vector<kv::Slot>> slots =
      arguments.dry_run ? recovery::FindLostSlots(&environment, servers)
                        : recovery::OpenLostSlots(&environment, servers);
  environment.ClearProgress();
  if (!slots.ok()) {
    return arguments.dry_run
               ? FailRequest(context, "cannot list the lost slots",
                             PrintableStatus(slots.status()))
               : FailRecovery(context, "cannot open the lost slots",
                              slots.status());
  }
  const bool opened = !arguments.dry_run && !slots->empty();
  context.changed = opened;
  const nlohmann::ordered_json json = {{"opened", opened},
                                       {"slot_count", slots->size()},
                                       {"slots", JoinSlots(*slots)}};
  if (slots->empty()) {
    context.Confirm("no slots are closed by a recovery", json);
  } else if (opened) {
    context.Confirm(absl::StrCat("opened ", Count(slots->size(), "empty slot")),
                    json);
  } else {
    context.Show(JoinSlots(*slots) + "\n", json);
  }
  return kOk;
}

}  // namespace kv739::command
