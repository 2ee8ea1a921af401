using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>The generated view of a whole object, such as a Pod.</summary>
internal interface IKindView<TSelf>
    where TSelf : IKindView<TSelf>
{
    static abstract TypeSchema Schema { get; }

    /// <param name="index">An index that was built with <see cref="Schema"/>.</param>
    static abstract TSelf Of(JsonIndex index);
}
