using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ComponentRightsTests
{
    private const string Wanted = """{"rules": [{"verbs": ["get"]}, {"verbs": ["create"]}]}""";

    [Theory]
    [InlineData("""{"rules": [{"verbs": ["get"]}, {"verbs": ["delete"]}]}""",
        """[{"verbs":["get"]},{"verbs":["delete"]},{"verbs":["create"]}]""")]
    [InlineData("""{"metadata": {}}""", """[{"verbs":["get"]},{"verbs":["create"]}]""")]
    [InlineData("""{"rules": [{"verbs": ["create"]}, {"verbs": ["get"]}]}""", null)]
    [InlineData("""{"metadata": {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}}, "rules": []}""", null)]
    public void A_role_of_an_earlier_release_gets_the_missing_rules(string role, string? rules)
    {
        JsonObject there = JsonNode.Parse(role)!.AsObject();
        Assert.Equal(rules is not null, ComponentRights.AddMissing(there, JsonNode.Parse(Wanted)!.AsObject()));
        if (rules is not null)
        {
            Assert.Equal(rules, there["rules"]!.ToJsonString());
        }
    }
}
