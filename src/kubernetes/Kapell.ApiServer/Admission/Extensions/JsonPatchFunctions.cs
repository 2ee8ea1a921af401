using Kapell.Cel;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>The CEL function <c>jsonpatch.escapeKey</c>, which escapes a key for use in a JSON Pointer (RFC 6901).</summary>
internal sealed class JsonPatchFunctions : ICelReceiver
{
    public object? Call(string function, IReadOnlyList<object?> arguments) => function == "escapeKey" && arguments is [string key]
        ? key.Replace("~", "~0", StringComparison.Ordinal).Replace("/", "~1", StringComparison.Ordinal)
        : throw new CelException($"found no matching overload for '{function}'");
}
