namespace Kapell.Machinery;

/// <summary>
/// The nesting limits for JSON and YAML: far above real objects, and low enough not to overflow a thread's stack. A CRD schema needs two
/// JSON levels for each level that it describes.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class JsonDepth
{
    /// <summary>The maximum depth of an object that a client sends.</summary>
    public const int Max = 500;

    /// <summary>The maximum depth inside the server, where lists, tables and managedFields add levels around a client's object.</summary>
    public const int Inner = Max + 100;
}
