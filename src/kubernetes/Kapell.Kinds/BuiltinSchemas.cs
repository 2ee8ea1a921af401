using Kapell.Machinery.Schemas;

namespace Kapell.ApiServer.OpenApi;

/// <summary>
/// The schemas of the built-in API types, embedded in the program. tools/Kapell.SchemaGen generates them during the build; <c>beta.json</c>
/// holds the types of APIs that are off by default.
/// </summary>
public static class BuiltinSchemas
{
    private const string Start = "{\"types\":{";
    private static readonly Lazy<SchemaSet> Loaded = new(Load);

    /// <summary>The schemas of all built-in types, loaded on first use.</summary>
    public static SchemaSet Set => Loaded.Value;

    private static SchemaSet Load()
    {
        // Merge the two {"types":{...}} documents by replacing the closing braces of the first with a comma.
        byte[] models = Read("Kapell.Schema.json");
        return SchemaSet.Read((byte[])[.. models.AsSpan(0, models.Length - 2), (byte)',',
            .. Read("Kapell.Schema.Beta.json").AsSpan(Start.Length)]);
    }

    private static byte[] Read(string name)
    {
        using Stream stream = typeof(BuiltinSchemas).Assembly.GetManifestResourceStream(name)
            ?? throw new InvalidOperationException("the schema is not embedded in this build");
        byte[] bytes = new byte[stream.Length];
        stream.ReadExactly(bytes);
        return bytes;
    }
}
