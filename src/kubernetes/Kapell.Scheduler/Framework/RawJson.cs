using System.Runtime.InteropServices;
using System.Text.Json;

namespace Kapell.Scheduler.Framework;

/// <summary>Detects unchanged parts of an object by comparing bytes. This keeps frequent node status updates cheap.</summary>
internal static class RawJson
{
    public static bool Same(JsonElement a, JsonElement b) => a.ValueKind == b.ValueKind
        && (a.ValueKind == JsonValueKind.Undefined || JsonMarshal.GetRawUtf8Value(a).SequenceEqual(JsonMarshal.GetRawUtf8Value(b)));
}
