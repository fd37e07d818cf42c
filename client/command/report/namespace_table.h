// Namespaces as text. It says the same as client/admin/report/namespace_view.h.
#ifndef KV739_CLIENT_COMMAND_REPORT_NAMESPACE_TABLE_H_
#define KV739_CLIENT_COMMAND_REPORT_NAMESPACE_TABLE_H_

#include <cstddef>
#include <string>
#include <vector>

#include "client/admin/report/namespace_view.h"

namespace kv739::command {

// Of more than `most` namespaces, it shows the fullest.
std::string NamespaceTable(std::vector<admin::NamespaceView> all, size_t most,
                           bool use_color);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_REPORT_NAMESPACE_TABLE_H_
