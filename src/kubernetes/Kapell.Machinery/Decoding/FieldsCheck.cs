namespace Kapell.Machinery.Decoding;

/// <summary>True if a valid JSON object is a <c>fieldsV1</c> as the server writes it.</summary>
internal delegate bool FieldsCheck(ReadOnlySpan<byte> json);
