using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Client.Events;

/// <summary>Identifies the object that an event is about (core/v1 ObjectReference).</summary>
public sealed record ObjectReference(string ApiVersion, string Kind, string Namespace, string Name, string Uid)
{
    /// <summary>The resourceVersion of the object when the event happened; may be empty.</summary>
    public string ResourceVersion { get; init; } = "";

    /// <summary>The part of the object that the event is about, such as <c>spec.containers{web}</c>; may be empty.</summary>
    public string FieldPath { get; init; } = "";

    /// <summary>Creates a reference to an object, or to a part of it.</summary>
    public static ObjectReference To(KubeObject o, string fieldPath = "")
    {
        ArgumentNullException.ThrowIfNull(o);
        return new(o.ApiVersion, o.Kind, o.Namespace, o.Name, o.Uid) { ResourceVersion = o.ResourceVersion, FieldPath = fieldPath };
    }

    /// <summary>The reference as the API's JSON, without empty fields.</summary>
    public JsonObject ToJson()
    {
        JsonObject json = new();
        Add(json, "kind", Kind);
        Add(json, "namespace", Namespace);
        Add(json, "name", Name);
        Add(json, "uid", Uid);
        Add(json, "apiVersion", ApiVersion);
        Add(json, "resourceVersion", ResourceVersion);
        Add(json, "fieldPath", FieldPath);
        return json;
    }

    private static void Add(JsonObject json, string name, string value)
    {
        if (value.Length > 0)
        {
            json[name] = value;
        }
    }
}
