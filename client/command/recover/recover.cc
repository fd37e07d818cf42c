// recover: plans and applies the recovery of groups without a majority.
#include <cerrno>
#include <cstring>
#include <fstream>
#include <optional>

#include "absl/strings/str_cat.h"
#include "client/command/base/json_line.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/recover/grpc_environment.h"
#include "client/command/recover/plan_file.h"
#include "client/command/recover/plan_view.h"
#include "client/command/recover/report_view.h"
#include "client/command/recover/words.h"
#include "client/recovery/apply.h"
#include "kv/cluster/cluster_file.h"

namespace kv739::command {
namespace {

struct RecoverArguments {
  std::vector<std::string> lost;  // of `plan`
  std::string file;               // of `apply`; "-": standard input
  bool accept_data_loss = false;
  uint64_t version_floor = 0;
  bool dry_run = false;  // of `open`
};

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
  options.group_size = environment.cluster().view.group_size;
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

constexpr char kRecoverHelp[] =
    "Use this only if most servers of a group have permanently lost their "
    "data. A recovery can lose acknowledged writes, and cannot be undone. It "
    "needs no leader, but makes admin calls to every surviving server.";
constexpr char kRecoverPlanHelp[] =
    "Changes nothing. Writes the plan to standard output: for each group "
    "without a majority, the survivor that continues, what may be lost, and "
    "whether a backup is newer. Name all lost servers, and stop them first. "
    "Every other server must respond. During an unfinished recovery, this "
    "prints its plan again.";
constexpr char kRecoverApplyHelp[] =
    "Returns when the groups serve again; further replicas are added "
    "automatically. A plan that was edited or is outdated is rejected. After "
    "exit status 5, run the same command again to continue. The status is 4 if "
    "slots stay closed because no replica of them is left. --timeout applies "
    "to each step (default: 120 s).";
constexpr char kRecoverOpenHelp[] =
    "A recovery closes the slots of which no replica is left, so that no "
    "client takes their keys for deleted. This command opens them empty. If "
    "you have a backup, run `kv739 restore URL --slots lost` instead.";

}  // namespace

void AddRecover(Command* app) {
  Command* recover =
      app->AddParent("recover", "Recover groups that have lost their majority");
  recover->footer(kRecoverHelp);
  auto* const a = app->Keep<RecoverArguments>();
  const auto add = [&](const char* name, const char* what, Examples examples,
                       const char* help,
                       int (*run)(Context&, const RecoverArguments&)) {
    return recover
        ->Add(name, what, std::move(examples),
              [a, run](Context& c) { return run(c, *a); })
        ->footer(help);
  };

  add("plan", "Write a plan that says what may be lost",
      {"kv739 recover plan db3:50051 db4:50051 db5:50051 > plan.txt"},
      kRecoverPlanHelp, RecoverPlan)
      ->add_option("LOST", a->lost, "Each lost server's host:port")
      ->delimiter(',')
      ->required();

  CLI::App* apply = add("apply", "Carry out a plan",
                        {"kv739 recover apply plan.txt --accept-data-loss"},
                        kRecoverApplyHelp, RecoverApply);
  apply->add_option("PLAN", a->file, "Plan file, or - to read standard input")
      ->required();
  apply->add_flag("--accept-data-loss", a->accept_data_loss,
                  "Confirm the losses that the plan describes (required)");
  apply
      ->add_option("--version-floor", a->version_floor,
                   "Make all new versions higher than N")
      ->check(WholeNumber());

  add("open", "Open the slots whose keys were lost, empty",
      {"kv739 recover open", "kv739 recover open --dry-run"}, kRecoverOpenHelp,
      RecoverOpen)
      ->add_flag("--dry-run", a->dry_run, "Only list the closed slots");
}

}  // namespace kv739::command
