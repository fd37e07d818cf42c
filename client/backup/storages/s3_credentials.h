// S3 credentials, from the environment or from a file. No message shows them.
#ifndef KV739_CLIENT_BACKUP_STORAGES_S3_CREDENTIALS_H_
#define KV739_CLIENT_BACKUP_STORAGES_S3_CREDENTIALS_H_

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::backup {

struct S3Credentials {
  std::string key_id;
  std::string secret;
  std::string token;  // may be empty

  bool operator==(const S3Credentials&) const = default;
  // For text from the server, which may quote the request.
  std::string Redact(absl::string_view text) const;
};

class S3CredentialSource {
 public:
  // An empty `file` selects the environment.
  static absl::StatusOr<S3CredentialSource> Open(const std::string& file);

  // Reads the file again; true if the credentials have changed. While the file
  // is missing or half written, the previous ones stay.
  bool Refresh();
  const S3Credentials& current() const { return current_; }
  // Where they come from, and why the last Refresh() failed.
  std::string Describe() const;

 private:
  S3CredentialSource() = default;

  std::string file_;
  std::string profile_;
  S3Credentials current_;
  absl::Status refreshed_;
};

}  // namespace kv739::backup

#endif  // KV739_CLIENT_BACKUP_STORAGES_S3_CREDENTIALS_H_
