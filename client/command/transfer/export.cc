// export: its command line. exporter.cc does the work.
#include "client/command/backup/backup.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/transfer/transfer.h"

namespace kv739::command {
namespace {

constexpr char kExportHelp[] =
    "Writes the data to standard output and the count to standard error. "
    "The export shows one instant, unless you pass --loose or --stale. "
    "It has the date at which each key expires. "
    "The output is complete only if the exit status is 0; otherwise its last "
    "line makes an import fail. With "
    "--stale, the status is 4 if the server lacks some slots. --timeout "
    "applies to each page of keys (default: 30 s).";

void AddExportOptions(CLI::App* verb, ExportArguments* a) {
  verb->add_option("--prefix", a->prefix, "Export only keys with this prefix")
      ->type_name("PREFIX")
      ->check(MayBeEmpty());
  verb->add_option("--format", a->format, "Output format (default: jsonl)")
      ->check(CLI::IsMember({"jsonl", "csv"}));
  verb->add_flag("--base64", a->base64,
                 "Encode keys and values; required for binary data in CSV");
  CLI::Option* stale = verb->add_flag(
      "--stale", a->stale, "Read one server's data, even without a majority");
  CLI::Option* server =
      verb->add_option("--server", a->server, "Server to read with --stale")
          ->type_name("ADDRESS");
  stale->needs(server);
  server->needs(stale);
  verb->footer(kExportHelp);
}

}  // namespace

void AddExport(Command* app) {
  auto* const a = app->Keep<ExportArguments>();
  Command* verb =
      app->Add("export", "Write keys and values as JSON lines or CSV",
               {"kv739 export > keys.jsonl",
                "kv739 export --prefix users/ --format csv > users.csv",
                "kv739 export --stale --server db1:50051 > db1.jsonl",
                "kv739 export --from backups/main --cut 12 > old.jsonl"});
  AddExportOptions(verb, a);
  const ExportFrom from = AddExportFromOptions(verb);
  AddViewOptions(verb, &a->view);
  verb->callback([app, a, from] {
    const Action of_backup = from(*a);
    app->Choose(of_backup ? of_backup
                          : [a](Context& c) { return Export(c, *a); });
  });
}

}  // namespace kv739::command
