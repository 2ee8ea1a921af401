using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>Short forms of the requests that the tests of conformance specs repeat.</summary>
internal static class SpecRequests
{
    /// <summary>A pod template with the label <c>a=b</c>, whose pods stop at once.</summary>
    public const string Template = "template: {metadata: {labels: {a: b}}, spec: {containers: [{name: a, image: web}]}}";

    public static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    /// <summary>Creates an object from the fields beside its metadata, in YAML's flow style without the outer braces.</summary>
    public static Task<KubeObject> AddAsync(this ClusterFixture cluster, GroupVersionResource resource, string ns, string name,
        string fields, string metadata = "") =>
        cluster.CreateAsync(resource, ns, "{metadata: {name: " + name + ", " + metadata + "}, " + fields + "}");

    /// <summary>Creates a pod with one container.</summary>
    public static Task<KubeObject> AddPodAsync(this ClusterFixture cluster, string ns, string name, string spec = "",
        string container = "", string metadata = "") =>
        cluster.AddAsync(Resources.Pods, ns, name, "spec: {containers: [{name: a, image: web, " + container + "}], " + spec + "}",
            metadata);

    /// <summary>Sends a merge patch, given as YAML, to an object or its subresource.</summary>
    public static Task<KubeObject> MergeAsync(this ClusterFixture cluster, GroupVersionResource resource, ObjectKey key, string patch,
        string subresource = "") =>
        cluster.Client.PatchAsync(resource, key, PatchKind.Merge, Yaml(patch), RequestOptions.For(subresource), Cancellation);

    public static Task<KubeObject> RemoveAsync(this ClusterFixture cluster, GroupVersionResource resource, ObjectKey key,
        string propagation = "Background") =>
        cluster.Client.DeleteAsync(resource, key, new DeleteOptions { PropagationPolicy = propagation }, Cancellation);

    /// <summary>Waits until a namespace has exactly the given number of pods, all running and none terminating.</summary>
    public static Task<IReadOnlyList<KubeObject>> RunningAsync(this ClusterFixture cluster, string ns, int count) =>
        cluster.UntilListAsync(Resources.Pods, ns, pods => pods.Count == count && pods.All(IsRunning));

    public static bool IsRunning(KubeObject pod) => pod.Status.Text("phase") == "Running" && !pod.Metadata.Has("deletionTimestamp");

    public static bool HasOwner(KubeObject dependent) => dependent.Metadata.Items("ownerReferences").Any();

    /// <summary>Returns the status and reason of a condition, such as <c>False Unschedulable</c>; empty if the object lacks it.</summary>
    public static string Condition(KubeObject of, string type) => string.Concat(
        of.Status.Items("conditions").Where(c => c.Text("type") == type).Select(static c => $"{c.Text("status")} {c.Text("reason")}"));

    public static JsonNode Yaml(string text) => YamlToJson.Convert(Encoding.UTF8.GetBytes(text), out _)!; // the tests pass YAML objects
}
