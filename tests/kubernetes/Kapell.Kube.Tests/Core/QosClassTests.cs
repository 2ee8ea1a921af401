using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Core.Pods;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Core;

public sealed class QosClassTests
{
    private const string Fixed = "{resources: {requests: {cpu: 1, memory: 1Gi}, limits: {cpu: 1000m, memory: 1024Mi}}}";

    [Theory]
    [InlineData($"containers: [{Fixed}, {Fixed}]", QosClass.Guaranteed)]
    [InlineData($"containers: [{Fixed}], initContainers: [{{name: a}}]", QosClass.Burstable)]
    [InlineData("containers: [{resources: {requests: {cpu: 0}, limits: {cpu: 1, memory: 1Gi}}}]", QosClass.Burstable)]
    [InlineData("containers: [{resources: {limits: {cpu: 1}}}]", QosClass.Burstable)]
    [InlineData("containers: [{resources: {limits: {cpu: 0, ephemeral-storage: 1Gi}}}]", QosClass.BestEffort)]
    [InlineData("resources: {limits: {cpu: 1, memory: 1Gi}}, containers: [{name: a}]", QosClass.Guaranteed)]
    [InlineData($"resources: {{requests: {{cpu: 2}}}}, containers: [{{name: a}}, {Fixed}]", QosClass.Burstable)]
    [InlineData($"resources: {{}}, containers: [{Fixed}]", QosClass.Guaranteed)]
    public void The_API_server_and_the_kubelet_find_the_same_class(string spec, QosClass expected)
    {
        KubeObject pod = YamlObject.Of($"{{metadata: {{name: p}}, spec: {{{spec}}}}}");
        JsonObject created = pod.ToNode();
        BuiltinResources.All.First(static kind => kind.Plural == "pods").PrepareForCreate!(created, new RequestFacts("a", "user", default));
        Assert.Equal(expected.ToString(), created.Object("status").Text("qosClass"));
        Assert.Equal(expected, QosClasses.Of(pod.Spec));
    }
}
