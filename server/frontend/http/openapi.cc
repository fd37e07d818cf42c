#include "server/frontend/http/openapi.h"

#include <array>
#include <map>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "kv/text/operation_json.h"
#include "server/frontend/http/assets.h"
#include "server/frontend/http/keys/actions.h"

namespace kv739::http_frontend {
namespace {

constexpr char kApiDescription[] =
    "Read and write keys, and inspect the cluster. Any server accepts requests "
    "for any key. Reads are linearizable by default, and an acknowledged write "
    "is on the disks of a majority of the replicas. If the server requires "
    "authentication, send a token or a TLS client certificate.";

constexpr char kApiWithoutRoutes[] = R"({
  "openapi": "3.0.3",
  "info": {"title": "kv739", "version": "1"},
  "paths": {},
  "components": {
    "securitySchemes": {
      "bearer": {
        "type": "http",
        "scheme": "bearer",
        "description": "A token created by kv739 token add"
      },
      "basic": {
        "type": "http",
        "scheme": "basic",
        "description": "Any user name, with a token as the password"
      }
    }
  },
  "security": [{"bearer": []}, {"basic": []}, {}]
})";

Json SchemaOf(const Parameter& parameter) {
  using enum Parameter::Type;
  switch (parameter.type) {
    case kText:
      break;
    case kFlag:
      return {{"type", "boolean"}};
    case kCount:
      return {{"type", "integer"}, {"minimum", 1}, {"maximum", parameter.max}};
    case kUnsigned:
      return {{"type", "integer"}, {"format", "uint64"}};
    case kSigned:
      return {{"type", "integer"}, {"format", "int64"}};
    case kValueType:
      return {{"type", "string"},
              {"enum", Json::array({"hash", "list", "set", "zset", "stream"})}};
  }
  return {{"type", "string"}};
}

// The fields that a parameter shares with a header of a response.
Json DescribeValue(const Parameter& parameter) {
  Json json = {{"schema", SchemaOf(parameter)}};
  if (parameter.description != nullptr) {
    json["description"] = parameter.description;
  }
  return json;
}

Json DescribeParameter(const Parameter& parameter) {
  constexpr std::array kPlaces = {"query", "header", "path"};
  Json json = {{"name", parameter.name},
               {"in", kPlaces.at(static_cast<size_t>(parameter.in))}};
  if (parameter.required) json["required"] = true;
  json.update(DescribeValue(parameter));
  return json;
}

void AddContent(absl::string_view schema, Json* message) {
  const char* const type = schema == "Binary" ? "application/octet-stream"
                           : schema == "Text" ? "text/plain"
                           : schema == "EventStream" ? "text/event-stream"
                                                     : "application/json";
  (*message)["content"][type]["schema"]["$ref"] =
      absl::StrCat("#/components/schemas/", schema);
}

// The errors of the guard, the header rules, the query and the dispatcher.
std::vector<RouteResponse> CommonErrors(const Route& route) {
  std::vector<RouteResponse> errors;
  const bool is_public = Guard::IsPublic(route.access);
  if (!is_public || route.query == Route::Query::kChecked) {
    errors.push_back({400, "The request is invalid"});
  }
  if (is_public) return errors;
  const bool is_admin = route.access == Guard::Access::kAdmin;
  errors.push_back(
      {.status = 401,
       .description = "A client certificate or a valid token is required",
       .headers = {{"WWW-Authenticate"}}});
  errors.push_back(
      {403, route.IsRead() && !is_admin
                ? "The caller does not have the required role"
                : "The caller does not have the required role, or may not send "
                  "this request from another host or site"});
  errors.push_back(
      {503, is_admin && !route.IsRead()
                ? "The change may not have taken effect; retry"
                : "The request had no effect; retry after the time in "
                  "Retry-After"});
  if (!is_admin) {
    errors.push_back({429,
                      "A namespace is over its rate limit, and the request had "
                      "no effect; retry after the time in Retry-After"});
  }
  if (route.IsRead()) return errors;
  errors.push_back({415,
                    "The request has a Content-Encoding, which is not "
                    "supported; nothing was written"});
  if (route.Takes(kIfMatch)) {
    errors.push_back(
        {412,
         "The key's version does not meet the condition; nothing was written"});
  }
  if (!is_admin) {
    errors.push_back(
        {504,
         "The outcome is unknown; the write may still take effect, at most "
         "once"});
  }
  return errors;
}

// A later description of a status replaces an earlier one; contents add up.
Json DescribeResponses(const Route& route) {
  std::map<std::string, Json> by_status;
  for (const auto& responses : {CommonErrors(route), route.responses}) {
    for (const RouteResponse& response : responses) {
      Json& json = by_status[absl::StrCat(response.status)];
      json["description"] = response.description;
      if (response.status >= 400) AddContent("Error", &json);
      if (response.schema != nullptr) AddContent(response.schema, &json);
      for (const Parameter& header : response.headers) {
        json["headers"][std::string(header.name)] = DescribeValue(header);
      }
    }
  }
  return by_status;
}

Json DescribeRoute(const Route& route) {
  Json json = {{"summary", route.summary}};
  if (route.description != nullptr) json["description"] = route.description;
  for (const Parameter& parameter : route.parameters) {
    json["parameters"].push_back(DescribeParameter(parameter));
  }
  if (route.body != nullptr) {
    json["requestBody"]["required"] = true;
    AddContent(route.body, &json["requestBody"]);
  }
  json["responses"] = DescribeResponses(route);
  if (route.access == Guard::Access::kOptional) {
    json["security"] = Json::parse(R"([{}, {"bearer": []}, {"basic": []}])");
  } else if (Guard::IsPublic(route.access)) {
    json["security"] = Json::array();
  }
  return json;
}

// Batches and transactions take every action that has a route.
void AddActionsToOperation(Json* fields) {
  for (const kv::Action action : ActionsWithRoutes()) {
    const kv::ActionRow& row = kv::RowOf(action);
    (*fields)["op"]["enum"].push_back(row.verb);
    for (const kv::Option option : NumberOptions(row.options)) {
      fields->emplace(kv::Describe(option).name, SchemaOf(ParameterOf(option)));
    }
  }
}

}  // namespace

std::string OpenApiText(const std::vector<Route>& routes) {
  Json api = Json::parse(kApiWithoutRoutes);
  api["info"]["description"] = kApiDescription;
  for (const Route& route : routes) {
    api["paths"][route.path][absl::AsciiStrToLower(route.method)] =
        DescribeRoute(route);
  }
  Json& schemas = api["components"]["schemas"];
  schemas = Json::parse(kSchemas.begin(), kSchemas.end());
  AddActionsToOperation(&schemas["Operation"]["properties"]);
  return api.dump(2) + "\n";
}

}  // namespace kv739::http_frontend
