using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Cluster.Restoring;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class ObjectRestoreTests
{
    [Theory]
    [InlineData(
        """{"kind":"ConfigMap","metadata":{"name":"a","uid":"1","resourceVersion":"2","labels":{"x":"y"}},"data":{"k":"v"}}""",
        """{"kind":"ConfigMap","metadata":{"name":"a","labels":{"x":"y"}},"data":{"k":"v"}}""")]
    [InlineData(
        """{"kind":"Pod","metadata":{"name":"a"},"spec":{"nodeName":"gone","containers":[]},"status":{"phase":"Running"}}""",
        """{"kind":"Pod","metadata":{"name":"a"},"spec":{"containers":[]}}""")]
    [InlineData(
        """{"kind":"Job","metadata":{"name":"a"},"spec":{"selector":{},"template":{"metadata":{"labels":{"controller-uid":"","x":""}}}}}""",
        """{"kind":"Job","metadata":{"name":"a"},"spec":{"template":{"metadata":{"labels":{"x":""}}}}}""")]
    public void Fields_that_the_server_assigns_are_left_out_of_a_restored_object(string stored, string wanted) =>
        Assert.Equal(wanted, ObjectRestore.Fresh(JsonNode.Parse(stored)!.AsObject()).ToJsonString());
}
