using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>One entry of <c>metadata.ownerReferences</c>.</summary>
internal readonly record struct OwnerReference(string ApiVersion, string Kind, string Name, string Uid, bool Controller,
    bool BlockOwnerDeletion);

/// <summary>Reads and writes owner references.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/apimachinery/pkg/apis/meta/v1/controller_ref.go</remarks>
internal static class Owners
{
    public static IEnumerable<OwnerReference> Of(KubeObject o) => o.Metadata.Items("ownerReferences").Select(Read);

    public static OwnerReference? ControllerOf(KubeObject o) => Controller(o) is { ValueKind: JsonValueKind.Object } r ? Read(r) : null;

    public static bool IsControlledBy(KubeObject o, KubeObject owner) =>
        Controller(o) is { ValueKind: JsonValueKind.Object } r && r.Text("uid") == owner.Uid;

    /// <summary>Builds the controller owner reference for an object that this owner creates.</summary>
    public static JsonObject ControllerReference(KubeObject owner) => new()
    {
        ["apiVersion"] = owner.ApiVersion, ["kind"] = owner.Kind, ["name"] = owner.Name, ["uid"] = owner.Uid,
        ["controller"] = true, ["blockOwnerDeletion"] = true,
    };

    /// <summary>An index function: the uid of the controller, or <c>orphan/NAMESPACE</c>.</summary>
    public static IEnumerable<string> ControllerIndex(KubeObject o) =>
        [Controller(o) is { ValueKind: JsonValueKind.Object } r ? r.Text("uid") : "orphan/" + o.Namespace];

    public const string ControllerIndexName = "controller";

    private static OwnerReference Read(JsonElement r) =>
        new(r.Text("apiVersion"), r.Text("kind"), r.Text("name"), r.Text("uid"), r.Bool("controller"), r.Bool("blockOwnerDeletion"));

    private static JsonElement Controller(KubeObject o) =>
        o.Metadata.Items("ownerReferences").FirstOrDefault(static r => r.Bool("controller"));
}
