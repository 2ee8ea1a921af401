using Kapell.Machinery.Views;

namespace Kapell.Kinds;

/// <summary>Prints the cells of an object from its bytes.</summary>
/// <param name="metadata">The object's metadata, which a row also carries.</param>
internal delegate object?[] RowPrinter(ReadOnlyMemory<byte> json, DateTimeOffset now, out ReadOnlySpan<byte> metadata);

/// <summary>Adapts a function that prints a view to <see cref="ApiServer.Registry.ResourceDefinition.RawRow"/>.</summary>
internal static class ViewRow
{
    public static RowPrinter Of<TView>(Func<TView, DateTimeOffset, object?[]> cells)
        where TView : IKindView<TView>
    {
        return (json, now, out metadata) =>
        {
            using JsonIndex index = new(json, TView.Schema);
            metadata = index.Root.Field("metadata").Bytes;
            return cells(TView.Of(index.Root), now);
        };
    }
}
