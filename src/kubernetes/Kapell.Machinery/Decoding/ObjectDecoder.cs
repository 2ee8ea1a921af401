using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Decoding;

/// <summary>
/// Decodes a request body into an object that matches its schema, as Kubernetes' strict decoder does. Unknown fields are dropped and
/// reported, duplicates are reported (the last wins), nulls and the zero values that Go omits are dropped, and wrong types are refused.
/// Field names are case-sensitive.
/// </summary>
/// <remarks>Kubernetes: sigs.k8s.io/json</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class ObjectDecoder
{
    /// <summary>The size limit of a request body: 3 MiB, as upstream. etcd's own limit is 1.5 MiB.</summary>
    public const int BytesMax = 3 * 1024 * 1024;

    /// <summary>The maximum nesting depth of a request body.</summary>
    public const int DepthMax = JsonDepth.Max;

    /// <summary>The maximum number of strict decoding errors reported for one object.</summary>
    internal const int StrictErrorsMax = 100;

    /// <summary>The Go type in upstream's error message: the struct into which it first reads apiVersion and kind.</summary>
    private const string TypeMetaStruct =
        "struct { APIVersion string \"json:\\\"apiVersion,omitempty\\\"\"; Kind string \"json:\\\"kind,omitempty\\\"\" }";

    /// <summary>Decodes UTF-8 JSON against a schema.</summary>
    /// <param name="strictErrors">
    /// The unknown and duplicate fields, in upstream's wording: warnings for fieldValidation=Warn, an error for Strict (see <see
    /// cref="StrictFailure"/>).
    /// </param>
    /// <exception cref="StatusException">BadRequest: not JSON, too large or deep, or a value of the wrong type.</exception>
    public static void Decode(ReadOnlyMemory<byte> utf8, TypeSchema schema, out JsonObject obj, out List<string> strictErrors) =>
        Decode(utf8, schema, keepsZeros: false, out obj, out strictErrors);

    internal static void Decode(
        ReadOnlyMemory<byte> utf8, TypeSchema schema, bool keepsZeros, out JsonObject obj, out List<string> strictErrors)
    {
        using IndexedObject decoded = Index(utf8, schema, out strictErrors, keepsZeros);
        obj = decoded.Tree;
    }

    /// <summary>Decodes without building a tree. The bytes must not change while the result is in use.</summary>
    internal static IndexedObject Index(
        ReadOnlyMemory<byte> utf8, TypeSchema schema, out List<string> strictErrors, bool keepsZeros = false, FieldsCheck? fields = null)
    {
        if (utf8.Length > BytesMax)
        {
            throw new StatusException(Status.TooLarge($"Request entity too large: limit is {BytesMax}"));
        }

        string kind = schema.Kind?.Kind ?? schema.GoName;
        JsonIndex index = new(utf8, schema);
        DecodingRun run = new(index, utf8, keepsZeros, fields);
        try
        {
            Utf8JsonReader reader = new(utf8.Span, new JsonReaderOptions { MaxDepth = DepthMax });
            _ = reader.Read();
            if (reader.TokenType is not (JsonTokenType.StartObject or JsonTokenType.Null))
            {
                throw Unrecognized(kind, $"json: cannot unmarshal {GoKind(reader.TokenType)} into Go value of type {TypeMetaStruct}",
                    utf8.Span);
            }

            if (!run.Value(ref reader, JsonIndex.RootEntry))
            {
                index.Root.EnsureObject();
            }

            _ = reader.Read();
        }
        catch (JsonException e)
        {
            throw Unrecognized(kind, GoJsonSyntax.FaultOf(utf8.Span) ?? e.Message, utf8.Span);
        }
        catch (InvalidOperationException)
        {
            throw Unrecognized(kind, "a string is not valid UTF-8", utf8.Span);
        }

        IndexedObject decoded = new(index);
        strictErrors = run.Faults.Strict;
        return run.Faults.First is not { } fault ? decoded
            : throw new StatusException(Status.BadRequest(CannotBeHandled(decoded.Tree, schema, fault)));
    }

    /// <summary>
    /// Builds the error for fieldValidation=Strict: <c>Pod in version "v1" cannot be handled as a Pod: strict decoding error: unknown field
    /// "spec.foo"</c>.
    /// </summary>
    public static StatusException StrictFailure(JsonObject obj, TypeSchema schema, IReadOnlyList<string> strictErrors) =>
        new(Status.BadRequest(CannotBeHandled(obj, schema, StrictText(strictErrors))));

    /// <summary>
    /// Joins strict errors into one message: <c>strict decoding error: unknown field "spec.foo", duplicate field "spec.replicas"</c>.
    /// </summary>
    public static string StrictText(IReadOnlyList<string> strictErrors) => "strict decoding error: " + string.Join(", ", strictErrors);

    /// <summary>Decodes an already parsed object, such as the result of a patch; unknown fields are dropped and reported.</summary>
    public static void Decode(JsonObject raw, TypeSchema schema, out JsonObject obj, out List<string> strictErrors) =>
        Decode(JsonBytes.Of(raw), schema, out obj, out strictErrors);

    /// <summary>Builds upstream's "cannot be handled" message. If the body has no kind or version, the schema's is used.</summary>
    private static string CannotBeHandled(JsonObject obj, TypeSchema schema, string why)
    {
        string kind = schema.Kind?.Kind ?? schema.GoName;
        string given = obj.Text("kind");
        string apiVersion = obj.Text("apiVersion");
        string version = apiVersion.Length == 0 ? schema.Kind?.Version ?? ""
            : apiVersion[(apiVersion.IndexOf('/', StringComparison.Ordinal) + 1)..];
        return $"{(given.Length == 0 ? kind : given)} in version \"{version}\" cannot be handled as a {kind}: {why}";
    }

    private static string GoKind(JsonTokenType token) => token switch
    {
        JsonTokenType.StartArray => "array",
        JsonTokenType.String => "string",
        JsonTokenType.Number => "number",
        _ => "bool",
    };

    private static StatusException Unrecognized(string kind, string why, ReadOnlySpan<byte> body)
    {
        ReadOnlySpan<byte> head = body[..Math.Min(30, body.Length)];
        string summary = body.IsEmpty ? "<empty>" : body[0] == '{' ? Encoding.UTF8.GetString(head) : Convert.ToHexStringLower(head);
        return new StatusException(Status.BadRequest(
            $"the object provided is unrecognized (must be of type {kind}): couldn't get version/kind; json parse error: {why} "
                + $"({summary}{(body.Length > 30 ? " ..." : "")})"));
    }
}
