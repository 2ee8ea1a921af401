using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ComponentRightsTests
{
    [Theory]
    [InlineData("/kept /own", true, "/kept /own /new")]
    [InlineData("", true, "/kept /new")]
    [InlineData("/new /kept", true, "/new /kept")]
    [InlineData("/new /retired /kept", true, "/new /kept")]
    [InlineData("/retired", false, "/retired")]
    public void A_role_of_an_earlier_release_gains_and_loses_only_our_rules(string before, bool autoUpdates, string after)
    {
        JsonObject role = [];
        ComponentRights.Update(role, [.. before.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(path => "get " + path)], []);
        role.ObjectOrNew("metadata").ObjectOrNew("annotations")["rbac.authorization.kubernetes.io/autoupdate"] = autoUpdates ? "" : "false";
        Assert.Equal(before != after, ComponentRights.Update(role, ["get /kept", "get /new"], ["get /retired"]));
        Assert.Equal(after, string.Join(' ', role["rules"]!.AsArray().Select(static rule => rule!["nonResourceURLs"]![0])));
    }
}
