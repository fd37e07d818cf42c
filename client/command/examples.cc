#include "client/command/examples.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/command/key_verbs.h"

namespace kv739::command {
namespace {

struct HelpExample {
  absl::string_view command;
  absl::string_view line;
};

// The examples of one command are adjacent, the most common use first.
constexpr HelpExample kHelpExamples[] = {
    {"kv739", "kv739 put greeting hello"},
    {"kv739", "kv739 get greeting"},
    {"kv739", "kv739 status"},
    {"kv739 scan", "kv739 scan users/ --limit 10"},
    {"kv739 range", "kv739 range orders/2026-01 orders/2026-04"},
    {"kv739 range", "kv739 range --prefix orders/ --reverse --limit 10"},
    {"kv739 range",
     "kv739 range --prefix orders/ --limit 10 --after orders/17"},
    {"kv739 range", "kv739 range logs/2025 logs/2026 --delete"},
    {"kv739 txn", "kv739 txn transfer.json"},
    {"kv739 txn", "kv739 txn < transfer.json"},
    {"kv739 watch", "kv739 watch greeting --count 1"},
    {"kv739 watch", "kv739 watch --prefix config/ --list"},
    {"kv739 watch", "kv739 watch --prefix orders/ --cursor-file cursor --json"},
    {"kv739 lock", "kv739 lock locks/backup -- ./backup.sh --full"},
    {"kv739 lock", "kv739 lock locks/report --no-wait --ttl 1m -- make report"},
    {"kv739 elect", "kv739 elect scheduler host-1 -- ./scheduler"},
    {"kv739 elect", "kv739 elect scheduler --observe"},
    {"kv739 status", "kv739 status --wait"},
    {"kv739 top", "kv739 top -n 5"},
    {"kv739 events", "kv739 events -n 20"},
    {"kv739 slow", "kv739 slow -n 20"},
    {"kv739 ring", "kv739 ring greeting"},
    {"kv739 check", "kv739 check"},
    {"kv739 compact", "kv739 compact db1:50051"},
    {"kv739 ping", "kv739 ping db1:50051 --requests 10"},
    {"kv739 server list", "kv739 server list"},
    {"kv739 server start", "kv739 server start db1:50051"},
    {"kv739 server die", "kv739 server die db1:50051"},
    {"kv739 server stop", "kv739 server stop db1:50051"},
    {"kv739 server kill", "kv739 server kill db1:50051"},
    {"kv739 server leave", "kv739 server leave db6:50051"},
    {"kv739 member list", "kv739 member list"},
    {"kv739 member add", "kv739 member add db6:50051"},
    {"kv739 member remove", "kv739 member remove db6:50051"},
    {"kv739 member set", "kv739 member set 0 db1:50051 db2:50051 db3:50051"},
    {"kv739 group add", "kv739 group add"},
    {"kv739 group remove", "kv739 group remove 1"},
    {"kv739 group keep", "kv739 group keep 1"},
    {"kv739 leader move", "kv739 leader move 0 db2:50051"},
    {"kv739 leader prefer", "kv739 leader prefer rack1"},
    {"kv739 leader prefer", "kv739 leader prefer --none"},
    {"kv739 move", "kv739 move 0-99 1"},
    {"kv739 move", "kv739 move cancel all"},
    {"kv739 rebalance", "kv739 rebalance pause"},
    {"kv739 recover plan",
     "kv739 recover plan db3:50051 db4:50051 db5:50051 > plan.txt"},
    {"kv739 recover apply", "kv739 recover apply plan.txt --accept-data-loss"},
    {"kv739 recover open", "kv739 recover open"},
    {"kv739 recover open", "kv739 recover open --dry-run"},
    {"kv739 cert ca", "kv739 cert ca --dir certs"},
    {"kv739 cert server", "kv739 cert server db1.example.com 10.0.0.1"},
    {"kv739 cert user", "kv739 cert user ann --role writer --prefix orders/"},
    {"kv739 cert renew", "kv739 cert renew --dir certs"},
    {"kv739 cert revoke", "kv739 cert revoke ann.crt"},
    {"kv739 cert show", "kv739 cert show ann.crt"},
    {"kv739 token add", "kv739 token add billing --role writer"},
    {"kv739 token add",
     "kv739 token add shop --role writer --namespace orders"},
    {"kv739 token remove", "kv739 token remove billing"},
    {"kv739 token list", "kv739 token list"},
    {"kv739 namespace add",
     "kv739 namespace add orders --prefix orders/ --sorted --max-bytes 10GiB"},
    {"kv739 namespace add",
     "kv739 namespace add cache --prefix cache/ --ttl 1h --max-ttl 7d"},
    {"kv739 namespace set", "kv739 namespace set orders --max-keys 1000000"},
    {"kv739 namespace set", "kv739 namespace set orders --max-bytes off"},
    {"kv739 namespace set", "kv739 namespace set cache --sorted --wait"},
    {"kv739 namespace list", "kv739 namespace list"},
    {"kv739 namespace remove", "kv739 namespace remove cache"},
    {"kv739 backup create", "kv739 backup create backups/main"},
    {"kv739 backup create",
     "kv739 backup create backups/main --keep-feed --key-file backup.key"},
    {"kv739 backup create",
     "kv739 backup create s3://backups/main --s3-endpoint "
     "https://s3.example.com"},
    {"kv739 backup follow", "kv739 backup follow backups/main --keep 7d"},
    {"kv739 backup list", "kv739 backup list backups/main"},
    {"kv739 backup verify", "kv739 backup verify backups/main"},
    {"kv739 backup prune", "kv739 backup prune backups/main --keep 7d"},
    {"kv739 backup history", "kv739 backup history backups/main orders/17"},
    {"kv739 backup forget", "kv739 backup forget main"},
    {"kv739 restore", "kv739 restore backups/main"},
    {"kv739 restore",
     "kv739 restore backups/main --at 2026-03-14T09:30:00Z --replace"},
    {"kv739 restore",
     "kv739 restore backups/main --cut 12 --prefix orders/ --as old/orders/"},
    {"kv739 restore", "kv739 restore --abandon"},
    {"kv739 export", "kv739 export > keys.jsonl"},
    {"kv739 export", "kv739 export --prefix users/ --format csv > users.csv"},
    {"kv739 export", "kv739 export --stale --server db1:50051 > db1.jsonl"},
    {"kv739 export", "kv739 export --from backups/main --cut 12 > old.jsonl"},
    {"kv739 import", "kv739 import keys.jsonl"},
    {"kv739 import", "kv739 import users.csv --if-absent --rate 5000"},
    {"kv739 import", "kv739 import etcd.json --lease-ttl 1h"},
    {"kv739 import", "kv739 import redis://localhost:6379 --dry-run"},
    {"kv739 import", "kv739 -c old:50051 export | kv739 -c new:50051 import -"},
    {"kv739 bench", "kv739 bench --load --workload a --seconds 30"},
    {"kv739 bench",
     "kv739 bench --workload put --mode async --in-flight 1000 --json "
     "put.json"},
    {"kv739 bench",
     "kv739 bench --workload get --mode unary --rate 5000 --in-flight 256"},
    {"kv739 bench",
     "kv739 bench --target etcd --endpoint localhost:2379 --load --workload a"},
    {"kv739 shell", "kv739 shell < commands.txt"},
    {"kv739 demo", "kv739 demo"},
    {"kv739 version", "kv739 version"},
};

}  // namespace

std::vector<absl::string_view> ExamplesOf(absl::string_view command) {
  std::vector<absl::string_view> own = KeyVerbExamples(command);
  std::vector<absl::string_view> of_subcommands;
  absl::string_view previous;
  for (const HelpExample& example : kHelpExamples) {
    if (example.command == command) {
      own.push_back(example.line);
    } else if (example.command != previous &&
               absl::StartsWith(example.command, absl::StrCat(command, " "))) {
      of_subcommands.push_back(example.line);
    }
    previous = example.command;
  }
  return own.empty() ? of_subcommands : own;
}

}  // namespace kv739::command
