#include "client/command/recover_options.h"

#include <memory>

#include "client/command/key_verbs.h"
#include "client/command/recover/verbs.h"

namespace kv739::command {
namespace {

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

void AddRecoverVerbs(CLI::App* app, std::function<int(Context&)>* chosen) {
  CLI::App* recover = app->add_subcommand(
      "recover", "Recover groups that have lost their majority");
  recover->require_subcommand(1);
  recover->footer(kRecoverHelp);
  // The arguments outlive the parser: verbs run after it is gone.
  const auto a = std::make_shared<RecoverArguments>();
  const auto add = [&](const char* name, const char* what, const char* help,
                       int (*run)(Context&, const RecoverArguments&)) {
    CLI::App* verb = recover->add_subcommand(name, what);
    verb->callback([chosen, a, run] {
      *chosen = [a, run](Context& context) { return run(context, *a); };
    });
    verb->footer(help);
    return verb;
  };

  add("plan", "Write a plan that says what may be lost", kRecoverPlanHelp,
      RecoverPlan)
      ->add_option("LOST", a->lost, "Each lost server's host:port")
      ->delimiter(',')
      ->required();

  CLI::App* apply =
      add("apply", "Carry out a plan", kRecoverApplyHelp, RecoverApply);
  apply->add_option("PLAN", a->file, "Plan file, or - to read standard input")
      ->required();
  apply->add_flag("--accept-data-loss", a->accept_data_loss,
                  "Confirm the losses that the plan describes (required)");
  apply
      ->add_option("--version-floor", a->version_floor,
                   "Make all new versions higher than N")
      ->check(WholeNumber());

  add("open", "Open the slots whose keys were lost, empty", kRecoverOpenHelp,
      RecoverOpen)
      ->add_flag("--dry-run", a->dry_run, "Only list the closed slots");
}

}  // namespace kv739::command
