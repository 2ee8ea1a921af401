using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Apply;

/// <summary>Shows a request's object in its other API versions. Each manager's paths are those of the version that it wrote.</summary>
internal interface IOtherVersions
{
    /// <summary>Returns a version's schema; null if its paths count as those of the request's version.</summary>
    TypeSchema? SchemaOf(string apiVersion);

    /// <summary>Returns a converted copy. Each version is the request's, or one that has a schema.</summary>
    JsonObject Convert(JsonObject value, string from, string to);
}
