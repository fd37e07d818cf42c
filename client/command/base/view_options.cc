#include "client/command/base/view_options.h"

#include <csignal>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/admin/steady_time.h"
#include "client/command/base/option_values.h"

namespace kv739::command {
namespace {

// While other commands hold all the views that are allowed, it waits for one.
int OpenView(kv739_client* client, int timeout_ms, kv739_client** view) {
  constexpr int kPauseMs = 200;
  const absl::Time end = admin::SteadyNow() + absl::Milliseconds(timeout_ms);
  while (true) {
    const int code = kv739_client_view_open(client, 0, timeout_ms, view);
    timeout_ms = static_cast<int>(
        absl::ToInt64Milliseconds(end - admin::SteadyNow()) - kPauseMs);
    if (code != KV739_E_OVERLOADED || timeout_ms < kPauseMs ||
        !absl::StrContains(kv739_last_error(), "close some")) {
      return code;
    }
    absl::SleepFor(absl::Milliseconds(kPauseMs));
  }
}

}  // namespace

void AddViewOptions(CLI::App* verb, ViewArguments* view) {
  CLI::Option* const consistent = verb->add_flag_callback(
      "--consistent", [view] { view->consistent = true; },
      "Read all keys at one instant (default of listings)");
  CLI::Option* const loose =
      verb->add_flag_callback(
              "--loose", [view] { view->consistent = false; },
              "Read each page at its own instant; needs no view")
          ->excludes(consistent);
  CLI::Option* const token =
      verb->add_option("--view", view->token,
                       "Read the instant of `kv739 view open`")
          ->type_name("TOKEN")
          ->check(WholeNumber())
          ->check(CLI::Range(uint64_t{1}, UINT64_MAX).description(""))
          ->excludes(consistent, loose);
  for (const char* name :
       {"--stale", "--session", "--at-least", "--delete", "--from"}) {
    if (CLI::Option* const other = verb->get_option_no_throw(name))
      other->excludes(consistent, token);
  }
  if (CLI::Option* const from = verb->get_option_no_throw("--from"))
    from->excludes(loose);
}

int RunInView(Context& context, const ViewArguments& view, bool by_default,
              const Action& action) {
  if (view.token == 0 && !view.consistent.value_or(by_default))
    return action(context);
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv739_client* opened = nullptr;
  const int code = view.token == 0
                       ? OpenView(*client, ViewTimeoutMs(context), &opened)
                       : kv739_client_view_attach(*client, view.token, &opened);
  if (code != KV739_OK) {
    return context.Fail(
        ExitOf(code),
        absl::StrCat("cannot open a view: ", kv739_last_error(),
                     code == KV739_E_DENIED || ExitOf(code) == kUsage
                         ? ""
                         : "; --loose reads without one, but not one instant"));
  }
  // After `| head`, SIGPIPE ends the program only when the view is closed.
  sigset_t pipe{};
  sigset_t before{};
  sigaddset(&pipe, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &pipe, &before);
  context.ReplaceData(opened);
  const int exit = action(context);
  kv739_close(context.ReplaceData(*client));
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return exit;
}

}  // namespace kv739::command
