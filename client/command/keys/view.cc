// view: opens, renews and closes a view that several commands can read.
#include "kv/request/view.h"

#include "absl/strings/str_cat.h"
#include "client/command/base/option_values.h"
#include "client/command/base/view_options.h"
#include "client/command/base/walk.h"
#include "client/command/commands.h"

namespace kv739::command {
namespace {

int ChangeView(Context& context, const kv::ViewHold& hold) {
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv::Result result;
  const int code = client::Execute(*client, kv::ViewRequest(hold),
                                   ViewTimeoutMs(context), &result);
  if (code != KV739_OK) return context.Fail(ExitOf(code), kv739_last_error());
  const std::string token = absl::StrCat(result.version);
  context.Show(hold.token == 0 ? token + "\n" : "",
               {{"view", token}, {"ttl_ms", hold.ttl_ms}});
  return kOk;
}

}  // namespace

void AddView(Command* app) {
  Command* const view =
      app->AddParent("view", "Keep one instant for reads with --view");
  const auto add = [&](const char* name, const char* what, const char* example,
                       bool has_token, kv::Millis ttl_ms) {
    auto* const hold = app->Keep(kv::ViewHold{.ttl_ms = ttl_ms});
    Command* const verb = view->Add(name, what, {example}, [hold](Context& c) {
      return ChangeView(c, *hold);
    });
    if (has_token) {
      verb->add_option("TOKEN", hold->token, "As `view open` printed it")
          ->required()
          ->check(WholeNumber())
          ->check(CLI::Range(uint64_t{1}, UINT64_MAX).description(""));
    }
    if (ttl_ms == 0) return;
    verb->add_option_function<std::string>(
            "--ttl",
            [hold](const std::string& word) {
              hold->ttl_ms = TtlArgument("--ttl", word);
            },
            "Time to live, from 1s to 10m (default: 30s)")
        ->type_name("DURATION");
  };
  add("open", "Open a view and print its token", "kv739 view open --ttl 5m",
      false, kv::kDefaultViewTtl);
  add("renew", "Restart a view's time to live", "kv739 view renew 81920513",
      true, kv::kDefaultViewTtl);
  add("close", "Close a view", "kv739 view close 81920513", true, 0);
}

}  // namespace kv739::command
