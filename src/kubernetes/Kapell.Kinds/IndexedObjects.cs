using System.Text.Json.Nodes;
using Kapell.ApiServer.OpenApi;
using Kapell.Kinds.Views;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Kinds;

/// <summary>Connects an <see cref="IndexedObject"/> with the generated views, and adapts its rules for callers that have trees.</summary>
internal static class IndexedObjects
{
    /// <summary>The schema of a kind that has none, in which only the metadata is declared.</summary>
    public static TypeSchema AnyKind { get; } =
        new("Object", "", atomic: false, kind: null, [BuiltinSchemas.Set.Get("io.k8s.api.core.v1.Pod").Field("metadata")!]);

    extension(IndexedObject obj)
    {
        /// <summary>The metadata of any kind, which is added if it is absent.</summary>
        public ObjectMetaView Metadata =>
            new(obj.Root.Field("metadata"u8) is { IsObject: true } found ? found : obj.Root.FieldOrNull("metadata").EnsureObject());
    }

    public static Func<JsonObject, T>? ForTree<T>(Func<IndexedObject, T>? rule, ValueSchema schema)
    {
        return rule is null ? null : Apply;

        T Apply(JsonObject tree)
        {
            using IndexedObject indexed = new(tree, schema);
            return rule(indexed);
        }
    }

    public static Func<JsonObject, JsonObject, T>? ForTrees<T>(Func<IndexedObject, IndexedObject, T>? rule, ValueSchema schema)
    {
        return rule is null ? null : Apply;

        T Apply(JsonObject updated, JsonObject old)
        {
            using IndexedObject now = new(updated, schema), before = new(old, schema);
            return rule(now, before);
        }
    }

    public static Action<JsonObject, JsonObject, T>? ForTrees<T>(Action<IndexedObject, IndexedObject, T>? strategy, ValueSchema schema)
    {
        return strategy is null ? null : Apply;

        void Apply(JsonObject updated, JsonObject old, T facts)
        {
            using IndexedObject before = new(old, schema);
            IndexedObject.Edit(updated, schema, now => strategy(now, before, facts));
        }
    }

    /// <summary>Edits a part of a tree through its view.</summary>
    public static void Edit<TView>(JsonObject part, Action<TView> edit)
        where TView : IKindView<TView> => IndexedObject.Edit(part, TView.Schema.OpenValue, indexed => edit(indexed.As<TView>()));
}
