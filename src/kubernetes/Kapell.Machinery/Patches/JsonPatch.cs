using System.Globalization;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Patches;

/// <summary>
/// JSON Patch (RFC 6902), with the error messages of evanphx/json-patch v4, which upstream uses. The number of operations and the amount of
/// copied data are limited.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class JsonPatch
{
    /// <summary>The maximum number of operations in one patch.</summary>
    /// <remarks>Kubernetes: k8s.io/apiserver/pkg/endpoints/handlers/patch.go maxJSONPatchOperations</remarks>
    public const int OperationsMax = 10_000;

    private const string Missing = "missing value";
    private const string BadIndex = "invalid index referenced";

    /// <summary>
    /// Limits the total size of "copy" operations, each of which can double the document. Upstream has the same limit
    /// (jsonpatch.AccumulatedCopySizeLimit).
    /// </summary>
    private const int CopiedBytesMax = Decoding.ObjectDecoder.BytesMax;

    /// <summary>Returns a patched copy of the target.</summary>
    /// <exception cref="StatusException">
    /// BadRequest for a malformed patch, RequestEntityTooLarge for too many operations, 422 if an operation fails.
    /// </exception>
    public static JsonObject Apply(JsonObject target, ReadOnlyMemory<byte> patch)
    {
        try
        {
            return ApplyTested(target, patch);
        }
        catch (TestFailedException e)
        {
            throw Refused(e.Message);
        }
    }

    /// <summary>Like <see cref="Apply"/>, for a caller to which a failed <c>test</c> operation is no error.</summary>
    /// <exception cref="TestFailedException">A <c>test</c> operation does not hold.</exception>
    internal static JsonObject ApplyTested(JsonObject target, ReadOnlyMemory<byte> patch)
    {
        if (PatchBody.Parse(patch, "invalid JSON patch") is not JsonArray operations)
        {
            throw PatchBody.Bad("json: cannot unmarshal object into Go value of type jsonpatch.Patch");
        }

        if (operations.Count > OperationsMax)
        {
            throw new StatusException(Status.TooLarge(
                $"The allowed maximum operations in a JSON patch is {OperationsMax}, got {operations.Count}"));
        }

        JsonNode? document = target.DeepClone();
        long copied = 0;
        foreach (JsonNode? operation in operations)
        {
            if (operation is not JsonObject op)
            {
                throw PatchBody.Bad("json: cannot unmarshal array into Go value of type jsonpatch.Operation");
            }

            Do(ref document, op, ref copied);
        }

        return document as JsonObject ?? throw Refused("the patched document is not an object");
    }

    private static void Do(ref JsonNode? document, JsonObject op, ref long copied)
    {
        string name = op.Text("op");
        if (op["path"].AsText() is not { } path)
        {
            throw Refused($"{name} operation failed to decode path: {Missing}");
        }

        switch (name)
        {
            case "add":
                Add(ref document, path, op["value"]?.DeepClone(), "add");
                break;
            case "remove":
                Remove(document, path, "remove");
                break;
            case "replace":
                Replace(ref document, path, op["value"]?.DeepClone());
                break;
            case "test":
                Test(document, path, op);
                break;
            case "move":
            case "copy":
                string from = op["from"].AsText() ?? throw Refused($"{name} operation failed to decode from: {Missing}");
                if (!TryFind(document, from, out JsonNode? value))
                {
                    throw Refused($"{name} operation does not apply: doc is missing from path: {from}: {Missing}");
                }

                JsonNode? taken = value?.DeepClone();
                copied += name == "copy" && taken is not null ? JsonBytes.Of(taken).Length : 0;
                if (copied > CopiedBytesMax)
                {
                    throw Refused($"Unable to complete the copy, the accumulated size increase of copy is {copied}, exceeding the limit "
                        + $"{CopiedBytesMax}");
                }

                if (name == "move")
                {
                    Remove(document, from, "move");
                }

                Add(ref document, path, taken, name);
                break;
            default:
                throw Refused($"Unexpected kind: {name}");
        }
    }

    private static void Add(ref JsonNode? document, string path, JsonNode? value, string verb) =>
        Set(ref document, path, value, verb, $"\"{path}\"",
            (a, key) => a.Insert(key == "-" ? a.Count : IndexOf(a.Count + 1, key, $"error in {verb} for path: '{path}': "), value));

    // RFC 6902 requires the field to exist; upstream's library does not, and clients rely on that.
    private static void Replace(ref JsonNode? document, string path, JsonNode? value) =>
        Set(ref document, path, value, "replace", path,
            (a, key) => a[IndexOf(a.Count, key, $"error in replace for path: '{path}': ")] = value);

    /// <param name="shown">The path as upstream's error message prints it.</param>
    private static void Set(ref JsonNode? document, string path, JsonNode? value, string verb, string shown,
        Action<JsonArray, string> place)
    {
        if (path.Length == 0)
        {
            document = value;
            return;
        }

        (JsonNode? parent, string key) = Parent(document, path);
        switch (parent)
        {
            case JsonObject o:
                o[key] = value;
                break;
            case JsonArray a:
                place(a, key);
                break;
            default:
                throw Refused($"{verb} operation does not apply: doc is missing path: {shown}: {Missing}");
        }
    }

    private static void Remove(JsonNode? document, string path, string verb)
    {
        (JsonNode? parent, string key) = Parent(document, path);
        switch (parent)
        {
            case JsonObject o:
                if (!o.Remove(key))
                {
                    throw Refused($"error in {verb} for path: '{path}': Unable to remove nonexistent key: {key}: {Missing}");
                }

                break;
            case JsonArray a:
                a.RemoveAt(IndexOf(a.Count, key, $"error in {verb} for path: '{path}': "));
                break;
            default:
                throw Refused($"{verb} operation does not apply: doc is missing path: \"{path}\": {Missing}");
        }
    }

    private static void Test(JsonNode? document, string path, JsonObject op)
    {
        if (!TryFind(document, path, out JsonNode? found))
        {
            throw new TestFailedException($"test operation does not apply: is missing path: {path}: {Missing}");
        }

        if (!JsonNode.DeepEquals(found, op["value"]))
        {
            throw new TestFailedException($"testing value {path} failed: test failed");
        }
    }

    /// <summary>Looks up a JSON pointer; false if the parent is missing. An absent field of an object reads as null.</summary>
    private static bool TryFind(JsonNode? document, string path, out JsonNode? value)
    {
        value = document;
        if (path.Length == 0)
        {
            return true;
        }

        (JsonNode? parent, string key) = Parent(document, path);
        if (parent is JsonObject o)
        {
            value = o[key];
            return true;
        }

        value = null;
        if (parent is JsonArray a)
        {
            value = a[IndexOf(a.Count, key, "")];
            return true;
        }

        return false;
    }

    private static (JsonNode? Parent, string Key) Parent(JsonNode? document, string path)
    {
        string[] parts = path.Split('/');
        for (int i = 1; i < parts.Length - 1; i++)
        {
            string part = Unescape(parts[i]);
            document = document switch
            {
                JsonObject o => o[part],
                JsonArray a when TryIndex(a.Count, part, out int index) => a[index],
                _ => null,
            };
        }

        return (parts.Length < 2 || parts[0].Length > 0 ? null : document, Unescape(parts[^1]));
    }

    private static int IndexOf(int count, string key, string where)
    {
        if (TryIndex(count, key, out int index))
        {
            return index;
        }

        throw int.TryParse(key, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int number)
            ? Refused($"{where}Unable to access invalid index: {number}: {BadIndex}")
            : Refused($"{where}strconv.Atoi: parsing \"{key}\": invalid syntax");
    }

    // A negative index counts from the end, as upstream's library allows.
    private static bool TryIndex(int count, string key, out int index)
    {
        bool number = int.TryParse(key, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out index);
        index = index < 0 ? index + count : index;
        return number && index >= 0 && index < count;
    }

    private static string Unescape(string part) =>
        part.Replace("~1", "/", StringComparison.Ordinal).Replace("~0", "~", StringComparison.Ordinal);

    private static StatusException Refused(string message) => new(new Status { Code = 422, Reason = "Invalid", Message = message });

    internal sealed class TestFailedException(string message) : Exception(message);
}
