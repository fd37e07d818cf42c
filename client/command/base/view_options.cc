#include "client/command/base/view_options.h"

#include <csignal>

#include "client/command/base/option_values.h"

namespace kv739::command {

void AddViewOptions(CLI::App* verb, ViewArguments* view) {
  CLI::Option* const consistent = verb->add_flag(
      "--consistent", view->consistent, "Read all keys at one instant");
  CLI::Option* const token =
      verb->add_option("--view", view->token,
                       "Read the instant of `kv739 view open`")
          ->type_name("TOKEN")
          ->check(WholeNumber())
          ->check(CLI::Range(uint64_t{1}, UINT64_MAX).description(""))
          ->excludes(consistent);
  for (const char* name :
       {"--stale", "--session", "--at-least", "--delete", "--from"}) {
    if (CLI::Option* const other = verb->get_option_no_throw(name))
      other->excludes(consistent, token);
  }
}

int RunInView(Context& context, const ViewArguments& view,
              const Action& action) {
  if (!view.wanted()) return action(context);
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv739_client* opened = nullptr;
  const int code =
      view.consistent
          ? kv739_client_view_open(*client, 0, ViewTimeoutMs(context), &opened)
          : kv739_client_view_attach(*client, view.token, &opened);
  if (code != KV739_OK) return context.Fail(ExitOf(code), kv739_last_error());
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
