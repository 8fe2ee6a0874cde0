/*
 * sentinel_libraries.c — see sentinel_libraries.h.
 */
#include "services/admin/sentinel_libraries.h"

#include "services/acl/client_info_format.h"
#include "services/admin/admin.h"

static const struct {
    const char *name;
    uint32_t habits;
} libraries[] = {
    { "node-redis", HABIT_LEAVES_FORMER_MASTER | HABIT_IGNORES_MASTER_FLAGS },
    { "go-redis", HABIT_LEAVES_FORMER_MASTER | HABIT_AWAITS_ELECTION | HABIT_ASKS_AFTER_CLOSE },
    { "Lettuce", HABIT_IGNORES_MASTER_FLAGS | HABIT_ASKS_ONE_SENTINEL | HABIT_AWAITS_ELECTION |
                     HABIT_ASKS_AFTER_CLOSE },
    { "SE.Redis", HABIT_AWAITS_ELECTION | HABIT_ASKS_AFTER_CLOSE },
};

bool sentinel_client_has(const struct conn *conn, enum sentinel_habit habit)
{
    for (size_t i = 0; conn != NULL && i < ARRAY_COUNT(libraries); i++) {
        if (admin_client_uses(conn_state(conn), libraries[i].name)) {
            return (libraries[i].habits & habit) != 0;
        }
    }
    return false;
}
