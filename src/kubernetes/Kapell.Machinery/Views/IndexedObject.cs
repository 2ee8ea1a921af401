using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;

namespace Kapell.Machinery.Views;

/// <summary>
/// An object on its way through a write: indexed bytes, which views read and edit. Code that needs a tree gets one on demand, and each
/// form takes over the other's edits when it is asked for. So never keep a view or a node across a call that may use the other form.
/// </summary>
internal sealed class IndexedObject : IDisposable
{
    private readonly ValueSchema _schema;
    private JsonIndex? _index;
    private JsonObject? _tree;
    private byte[]? _json; // null if outdated; like the tree, it lacks the edits that the index still knows

    /// <param name="json">A valid JSON object, which is never changed.</param>
    public IndexedObject(byte[] json, ValueSchema schema) => (_json, _schema) = (json, schema);

    /// <param name="tree">Takes over the edits of views whenever <see cref="Tree"/> is read.</param>
    public IndexedObject(JsonObject tree, ValueSchema schema) => (_tree, _schema) = (tree, schema);

    public IndexedObject(JsonIndex index) => (_index, _schema) = (index, index.Root.Schema);

    public JsonView Root
    {
        get
        {
            if (_index is null)
            {
                _index = new JsonIndex(Bytes, _schema);
                Respelled.Share(_index.Root, _tree);
            }

            return _index.Root;
        }
    }

    /// <summary>The object as a tree that must not be changed.</summary>
    public JsonObject Tree
    {
        get
        {
            if (_index is null)
            {
                return _tree ??= JsonBytes.ParseObject(_json);
            }

            if (_tree is null || Root.IsEdited)
            {
                _json = Root.IsEdited ? null : _json;
                _tree = Updated(_tree, Root)!.AsObject();
                _index.ForgetEdits();
            }

            return _tree;
        }
    }

    /// <summary>The object's JSON, which must not be changed.</summary>
    public byte[] Bytes
    {
        get
        {
            if (_index is null)
            {
                return _json ??= JsonBytes.Of(_tree!);
            }

            return _json is null || Root.IsEdited ? Root.Bytes.ToArray() : _json;
        }
    }

    /// <summary>Runs code for views on a tree, which then has its edits.</summary>
    public static void Edit(JsonObject tree, ValueSchema schema, Action<IndexedObject> edit)
    {
        using IndexedObject indexed = new(tree, schema);
        edit(indexed);
        indexed.EditTree();
    }

    public TView As<TView>()
        where TView : IKindView<TView> => TView.Of(Root);

    /// <summary>Returns the object as a tree that may be changed until the next view is taken. All present views end.</summary>
    public JsonObject EditTree()
    {
        JsonObject tree = Tree;
        _index?.Dispose();
        (_index, _json) = (null, null);
        return tree;
    }

    public IndexedObject Copy() => new(Bytes, _schema);

    /// <summary>Ends all views and frees the index before a long wait. The object stays usable.</summary>
    public byte[] Pack()
    {
        _json = Bytes;
        _tree = _index?.Root.IsEdited == true ? null : _tree;
        _index?.Dispose();
        _index = null;
        return _json;
    }

    /// <summary>Frees the index. An object that has one cannot be used any more.</summary>
    public void Dispose() => _index?.Dispose();

    /// <summary>Brings a view's edits into its tree. Nodes that were not replaced stay the same, because callers may hold them.</summary>
    private static JsonNode? Updated(JsonNode? node, JsonView view)
    {
        if (node is null || view.IsReplaced)
        {
            node = !view.IsObject && !view.IsList && view.AsText() is { } text ? text : view.ToNode();
            Respelled.Share(view, node);
        }
        else if (view.IsEdited && node is JsonObject fields)
        {
            Dictionary<string, JsonNode?> former = new(fields);
            fields.Clear();
            foreach (JsonView field in view)
            {
                fields.Add(field.Name, Updated(former.GetValueOrDefault(field.Name), field));
            }
        }
        else if (view.IsEdited && node is JsonArray items)
        {
            JsonNode?[] former = [.. items];
            items.Clear();
            foreach (JsonView item in view)
            {
                items.Add(Updated(former.ElementAtOrDefault(items.Count), item));
            }
        }

        return node;
    }
}
