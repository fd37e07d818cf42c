// encryption: master keys for data directories, and the state of each server.
#include <set>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "client/command/cluster/survey.h"
#include "client/command/commands.h"
#include "client/command/report/table.h"
#include "client/command/security/pem_files.h"
#include "kv/base/cipher.h"
#include "kv/base/secret_file.h"
#include "kv/base/text_encoding.h"

namespace kv739::command {
namespace {

int ShowKeyId(Context& context, const kv::EncryptionKey& key) {
  const std::string id = absl::BytesToHexString(key.Id());
  context.Show(id + "\n", {{"key_id", id}});
  return kOk;
}

int EncryptionKeygen(Context& context, const std::string& path) {
  const kv::EncryptionKey key{kv::RandomBytes(kv::kCipherKeyBytes)};
  const absl::Status status =
      CreateSecretFile(path, absl::BytesToHexString(key.bytes) + "\n");
  if (!status.ok()) return context.Fail(kNo, std::string(status.message()));
  context.changed = true;
  return ShowKeyId(context, key);
}

int EncryptionKeyId(Context& context, const std::string& path) {
  const absl::StatusOr<kv::EncryptionKey> key = kv::ReadKeyFile(path);
  if (!key.ok()) return context.FailUsage(key.status());
  const std::string weak = kv::PassphraseWarning(path, *key);
  if (!weak.empty()) context.io.err << "kv739: warning: " << weak << std::endl;
  return ShowKeyId(context, *key);
}

// In lower case, as servers report it.
std::string KeyIdArgument(const std::string& word) {
  const std::string id = DecodeHex(word).value_or("");
  if (id.size() == kv::kKeyIdBytes) return absl::BytesToHexString(id);
  throw CLI::ValidationError(
      "expected the 16 hexadecimal digits that `kv739 encryption key-id FILE` "
      "prints");
}

int EncryptionStatus(Context& context, const std::string& key_id) {
  Survey cluster;
  if (const int code = FetchMap(context, &cluster)) return code;
  Table table({{"SERVER"}, {"STATE"}, {"KEY ID"}, {"PENDING FILES"}, {"SIZE"}});
  nlohmann::ordered_json rows = nlohmann::ordered_json::array();
  std::set<std::string> states;
  for (size_t n = 0; n < cluster.answers.servers.size(); ++n) {
    const ServerAnswer& server = cluster.answers.servers[n];
    if (cluster.view.servers[n].membership == "left") continue;
    const std::string state = admin::EncryptionStateName(server);
    const v1::Encryption& said = server.response.encryption();
    states.insert(key_id.empty() || said.key_id() == key_id ? state : "");
    table.Add({server.address, state, said.key_id(),
               absl::StrCat(said.pending_files()),
               Bytes(static_cast<double>(said.pending_bytes()))});
    rows.push_back({{"address", server.address},
                    {"state", state},
                    {"key_id", said.key_id()},
                    {"pending_files", said.pending_files()},
                    {"pending_bytes", said.pending_bytes()}});
  }
  context.Show(table.Format(context.UseColor()),
               {{"servers", std::move(rows)}});
  if (states.contains("")) {
    return context.Fail(kDegraded,
                        "not every server reports the key " + key_id);
  }
  const bool done = states.contains("encrypted") || states.contains("off");
  return done && states.size() == 1 ? kOk : kDegraded;
}

}  // namespace

void AddEncryption(Command* app) {
  auto* const path = app->Keep<std::string>();
  Command* encryption =
      app->AddParent("encryption", "Manage encryption at rest");
  encryption
      ->Add("keygen", "Create a master key, and print its ID",
            {"kv739 encryption keygen /etc/kv739/master.key"},
            [path](Context& c) { return EncryptionKeygen(c, *path); })
      ->add_option("FILE", *path, "New file for the key")
      ->required();
  encryption
      ->Add("key-id", "Print the ID of an existing master key",
            {"kv739 encryption key-id /etc/kv739/master.key"},
            [path](Context& c) { return EncryptionKeyId(c, *path); })
      ->add_option("FILE", *path, "File with the key")
      ->required();
  auto* const id = app->Keep<std::string>();
  encryption
      ->Add("status",
            "Show each server's state (exit status 4 until all agree)",
            {"kv739 encryption status"},
            [id](Context& c) { return EncryptionStatus(c, *id); })
      ->add_option("--key-id", *id, "Also require this key on all servers")
      ->type_name("ID")
      ->transform(KeyIdArgument);
}

}  // namespace kv739::command
