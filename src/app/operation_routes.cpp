#include "app/operation_routes.h"

#include "manage/describe.h"
#include "manage/value_warnings.h"

namespace claudefs::app {
namespace {

web::Field field_of(const Argument& argument) {
  using web::Field;
  constexpr Field::Type kTypes[] = {Field::text,   Field::secret, Field::texts,  Field::flag,
                                    Field::number, Field::number, Field::number, Field::decimal};
  return {argument.field(), kTypes[std::to_underlying(argument.type)], argument.is_required};
}

web::Route route_of(const Operation& operation, Context* context) {
  web::Route route{.method = std::string(operation.route.method()),
                   .path = std::string(operation.route.path()),
                   .role = operation.access.role,
                   .handler = std::bind_front(run_request, &operation, context),
                   .for_tenants = operation.access.tenants != Tenants::refused,
                   .openapi = describe_route(operation)};
  if (const std::size_t open = route.path.find('{'); open != route.path.npos)
    route.path.erase(open + 1, route.path.find('}') - open - 1);
  if (operation.route.is_paged()) route.parameters = {"q", "offset", "limit"};
  const bool is_irreversible = !operation.warning.empty();
  if (is_irreversible)
    route.restrictions = {"id", "name", "path", "prefix", "site", "snapshot", "uid", "user"};
  for (const Argument& argument : operation.arguments) {
    if (!argument.in_request || argument.is_subject) continue;
    if (operation.route.has_body())
      route.fields.push_back(field_of(argument));
    else
      route.parameters.push_back(argument.field());
    if (is_irreversible || argument.is_restriction) route.restrictions.push_back(argument.field());
  }
  Arguments fields = operation.arguments;
  std::erase_if(fields, [](const Argument& argument) { return !argument.in_request; });
  route.warnings = std::bind_front(value_warnings, std::move(fields));
  return route;
}

}  // namespace

std::vector<web::Route> operation_routes(Context* context) {
  std::vector<web::Route> routes;
  for (const Operation& operation : operation_table().operations)
    if (!operation.route.line.empty()) routes.push_back(route_of(operation, context));
  return routes;
}

}  // namespace claudefs::app
