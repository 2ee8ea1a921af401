using System.Diagnostics.CodeAnalysis;
using System.Text.Json.Serialization;

namespace Kapell.Client.Models;

/// <summary>Creates an <see cref="IKubeApi"/> outside of a host. Inside one, <c>AddKubeController</c> registers it.</summary>
public static class KubeApi
{
    /// <summary>Returns the typed API of a client.</summary>
    /// <param name="fieldManager">The writer's name in <c>managedFields</c>, the same in every run.</param>
    [RequiresUnreferencedCode(ModelJson.NeedsReflection), RequiresDynamicCode(ModelJson.NeedsReflection)]
    public static IKubeApi Typed(this KubeClient client, string fieldManager) =>
        new TypedApi(client, fieldManager, new ModelJson(ModelJson.Reflected()));

    /// <summary>Returns the typed API of a client for the classes of a source-generated context, without reflection.</summary>
    /// <param name="fieldManager">The writer's name in <c>managedFields</c>, the same in every run.</param>
    public static IKubeApi Typed(this KubeClient client, string fieldManager, JsonSerializerContext json)
    {
        ArgumentNullException.ThrowIfNull(json);
        return new TypedApi(client, fieldManager, new ModelJson(ModelJson.Generated(json.Options)));
    }
}
